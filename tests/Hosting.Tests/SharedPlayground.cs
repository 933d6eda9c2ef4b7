namespace TiKvActors.Hosting.Tests;

[CollectionDefinition(nameof(SharedPlayground))]
public sealed class SharedPlaygroundCollection : ICollectionFixture<SharedPlayground>;

[CollectionDefinition(nameof(BackupCluster))]
public sealed class BackupClusterCollection : ICollectionFixture<BackupCluster>;
