using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// Caches PD's last responses. It reduces PD's load, and is shown while PD is unavailable. Thread-safe: each value is
/// replaced whole.
/// </summary>
internal sealed class ClusterCache
{
    public UserKeyConverter Keys { get; set; } = UserKeyConverter.Unknown;

    public RegionList? Regions { get; set; }

    public ClusterReport? Report { get; set; }

    public QueueCheck Queues { get; } = new();

    /// <summary>The watches, which outlast the requests for their pages.</summary>
    public ConsoleWatches Views { get; } = new();
}
