namespace TiKvActors.Host.Tests;

[CollectionDefinition(nameof(SharedPlayground))]
public sealed class SharedPlaygroundCollection : ICollectionFixture<SharedPlayground>;
