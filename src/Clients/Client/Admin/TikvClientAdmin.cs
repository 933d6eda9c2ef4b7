namespace TiKvActors.Client;

/// <summary>Adds administration to <see cref="TikvClient"/>.</summary>
public static class TikvClientAdmin
{
    /// <param name="client">The client whose connections the calls use.</param>
    extension(TikvClient client)
    {
        /// <summary>Manages the stores, regions, keyspaces, PD members and nodes of the cluster.</summary>
        public AdminApi Admin => new(client.Cluster);

        /// <summary>Reads the cluster's health, recent figures, events and heat map.</summary>
        public MonitoringApi Monitoring => new(client.Cluster);

        /// <summary>Manages the schedules by which PD makes backups.</summary>
        public BackupScheduleApi BackupSchedules => new(client.Cluster);

        /// <summary>Manages the named feeds, which write log backups.</summary>
        public FeedApi Feeds => new(client.Cluster);

        /// <summary>Manages the grants of users, and the limits of keyspaces.</summary>
        public AccessApi Access => new(client.Cluster);
    }
}
