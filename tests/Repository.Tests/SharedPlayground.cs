namespace TiKvActors.Repository.Tests;

[CollectionDefinition(nameof(SharedPlayground))]
public sealed class SharedPlaygroundCollection : ICollectionFixture<SharedPlayground>;
