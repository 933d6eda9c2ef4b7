using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions;

/// <summary>The disk space of all Raft logs of a store. All its peers share it. Thread-safe.</summary>
/// <param name="availableBytes">Returns the bytes that the store may still fill.</param>
/// <param name="maxLongBytes">The size up to which the logs grow for followers that are down.</param>
internal sealed class RaftLogSpace(Func<long> availableBytes, long maxLongBytes = long.MaxValue)
{
    /// <summary>The size of the logs of leaders and followers, with the files that their entries ingest.</summary>
    internal AtomicCounter UsedBytes { get; } = new();

    /// <summary>
    /// Whether the logs have taken half of the space that the data leaves. Leaders then keep no long logs for followers
    /// that are catching up.
    /// </summary>
    internal bool IsExhausted => UsedBytes.Value > availableBytes();

    /// <summary>
    /// Whether leaders keep logs in proportion to their regions for followers that are down. The entries stay on the
    /// disk, but each of them takes some memory and time when a peer starts.
    /// </summary>
    internal bool HasRoomForLongLogs => !IsExhausted && UsedBytes.Value < maxLongBytes;
}
