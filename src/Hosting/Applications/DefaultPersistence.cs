using Akka.Configuration;
using TiKvActors.Persistence;

namespace TiKvActors.Hosting.Applications;

/// <summary>The persistence plugins of a node's own actor system. Akka's default journal is in memory.</summary>
internal static class DefaultPersistence
{
    public const string JournalSetting = "akka.persistence.journal.plugin";
    public const string SnapshotSetting = "akka.persistence.snapshot-store.plugin";

    /// <summary>Adds the plugins of TiKvActors.Akka, as the default ones unless the user has chosen either.</summary>
    public static Config AddTo(Config config)
    {
        var known = config.WithFallback(TikvPersistence.DefaultConfiguration);
        if (config.HasPath(JournalSetting) || config.HasPath(SnapshotSetting))
            return known;
        return known.WithFallback(
            $"""
            {JournalSetting} = akka.persistence.journal.tikv
            {SnapshotSetting} = akka.persistence.snapshot-store.tikv
            """
        );
    }
}
