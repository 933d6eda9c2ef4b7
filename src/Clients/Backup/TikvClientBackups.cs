using TiKvActors.Client;

namespace TiKvActors.Backup;

/// <summary>Adds backups and bulk loads to <see cref="TikvClient"/>.</summary>
public static class TikvClientBackups
{
    /// <param name="client">The client whose connections the calls use.</param>
    extension(TikvClient client)
    {
        /// <summary>Backs up and restores the cluster, and undoes recent changes.</summary>
        public BackupApi Backups => new(client);

        /// <summary>Bulk-loads keys, and manages unfinished restores and bulk loads.</summary>
        public ImportApi Imports => new(client);
    }
}
