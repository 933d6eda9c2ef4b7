using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// What PD has said last. It spares PD work, and is shown while PD is away. Thread-safe: each value is replaced whole.
/// </summary>
internal sealed class ClusterCache
{
    public KeyNames Keys { get; set; } = KeyNames.Unknown;

    public RegionList? Regions { get; set; }

    public ClusterReport? Report { get; set; }

    /// <summary>The watches, which outlast the visits of their pages.</summary>
    public LiveViews Views { get; } = new();
}
