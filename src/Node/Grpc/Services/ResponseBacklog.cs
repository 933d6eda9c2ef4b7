using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Counts the bytes of a stream's responses that its client has not taken. No more requests are read while many bytes
/// wait. The node's response quota limits the responses of requests that were already read. Thread-safe.
/// </summary>
internal sealed class ResponseBacklog
{
    private const long LargeBytes = 4 << 20;

    private long _bytes;

    /// <summary>A call is aborted if its client takes longer to read a response. TiDB doesn't wait longer.</summary>
    public static TimeSpan SendTimeout { get; } = TimeSpan.FromSeconds(60);

    public bool IsLarge => Volatile.Read(ref _bytes) >= LargeBytes;

    /// <returns>The number of bytes that the batch takes, for <see cref="Remove"/>.</returns>
    public int Add(BatchCommandsResponse batch)
    {
        var bytes = batch.CalculateSize();
        Interlocked.Add(ref _bytes, bytes);
        return bytes;
    }

    public void Remove(int bytes) => Interlocked.Add(ref _bytes, -bytes);
}
