namespace TiKvActors.Backup.Tests;

[CollectionDefinition(nameof(BackupCluster))]
public sealed class BackupClusterCollection : ICollectionFixture<BackupCluster>;
