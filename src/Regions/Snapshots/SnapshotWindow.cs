namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// Decides how many chunks of a snapshot are in progress: enough to keep a long link busy, but not so many that they
/// queue up on a narrow one. They would take the sender's memory, and their requests would time out.
/// </summary>
internal sealed class SnapshotWindow(TimeSpan roundTrip, long bytesPerSecond)
{
    /// <summary>The size of a chunk with the default settings.</summary>
    private const int UsualChunkBytes = 256 << 10;

    /// <summary>
    /// A response that takes longer has waited in a queue. The round-trip time is capped here, because it may include
    /// queueing, too.
    /// </summary>
    private readonly TimeSpan _slowResponse = TimeSpan.FromMilliseconds(
        Math.Min(roundTrip.TotalMilliseconds, 300) + 150
    );

    /// <summary>
    /// The maximum number of chunks in progress. Two let the sender read one while the receiver writes another. A long
    /// link gets three round trips' worth more, because the stores also pause and work between chunks.
    /// </summary>
    private readonly int _maxSize = (int)
        Math.Min(2 + 3 * roundTrip.TotalSeconds * bytesPerSecond / UsualChunkBytes, SnapshotPull.MaxWindow);

    private readonly Dictionary<ulong, (TimeSpan At, int Size)> _requests = [];

    public int Size { get; private set; } = 1;

    public void NoteRequest(ulong chunk, TimeSpan now) => _requests.TryAdd(chunk, (now, Size));

    public void RecordResponse(ulong chunk, TimeSpan now)
    {
        if (!_requests.Remove(chunk, out var request))
            return;
        // On a busy link, the time of a response is proportional to the window.
        var fitting = Math.Ceiling(request.Size * _slowResponse / (now - request.At));
        Size = (int)Math.Min(fitting, Math.Min(Size + 1, _maxSize));
    }
}
