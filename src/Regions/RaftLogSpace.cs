using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions;

/// <summary>The disk space of all Raft logs of a store. All its peers share it. Thread-safe.</summary>
/// <param name="availableBytes">Returns the bytes that the store may still fill.</param>
internal sealed class RaftLogSpace(Func<long> availableBytes)
{
    /// <summary>The size of the logs of leaders and followers, with the files that their entries ingest.</summary>
    internal AtomicCounter UsedBytes { get; } = new();

    /// <summary>
    /// Whether the logs have taken half of the space that the data leaves. Leaders then keep no long logs for followers
    /// that are catching up.
    /// </summary>
    internal bool IsExhausted => UsedBytes.Value > availableBytes();
}
