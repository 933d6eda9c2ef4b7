using Google.Protobuf;

namespace TiKvActors.Regions;

/// <summary>
/// A step of a <see cref="LatchedRequest"/> that can lock any of several keys. Concurrent requests find the same keys
/// in their snapshots, so the scheduler helps them to choose different ones.
/// </summary>
internal interface IKeyChooser
{
    /// <summary>The number of requests among which the scheduler counts competitors.</summary>
    const int MaxCompetitors = 256;

    /// <summary>Called on the peer's thread, just before the step's keys are latched.</summary>
    /// <param name="competitors">The number of such requests in the region, which may include this one.</param>
    /// <param name="isTaken">Returns whether a region key has a lock in memory, or a competitor has chosen it.</param>
    void Choose(int competitors, Func<ByteString, bool> isTaken);
}
