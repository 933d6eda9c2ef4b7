namespace TiKvActors.WebConsole.Tests;

[CollectionDefinition(nameof(SharedPlayground))]
public sealed class SharedPlaygroundCollection : ICollectionFixture<SharedPlayground>;
