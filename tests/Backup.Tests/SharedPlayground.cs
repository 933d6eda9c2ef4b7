namespace TiKvActors.Backup.Tests;

[CollectionDefinition(nameof(SharedPlayground))]
public sealed class SharedPlaygroundCollection : ICollectionFixture<SharedPlayground>;
