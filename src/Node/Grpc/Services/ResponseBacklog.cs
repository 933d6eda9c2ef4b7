using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Limits the bytes of a stream's responses that its client has not taken. The length of a response isn't known before
/// it arrives. So no more requests are read while many bytes wait, and the response of a read that exceeds the limit is
/// replaced by an error that makes the client retry. Thread-safe.
/// </summary>
internal sealed class ResponseBacklog
{
    /// <summary>Read responses beyond this limit are replaced, unless they are large.</summary>
    public const long MaxBytes = 64 << 20;

    private const long LargeBytes = 4 << 20;

    private static readonly TimeSpan _backoff = TimeSpan.FromMilliseconds(100);

    private long _bytes;

    /// <summary>A call is aborted if its client takes longer to read a response. TiDB doesn't wait longer.</summary>
    public static TimeSpan SendTimeout { get; } = TimeSpan.FromSeconds(60);

    public bool IsLarge => Volatile.Read(ref _bytes) >= LargeBytes;

    /// <returns>The number of bytes that the batch takes, for <see cref="Remove"/>.</returns>
    public int Add(BatchCommandsResponse batch, out bool areReadsRefused)
    {
        var bytes = batch.CalculateSize();
        var waiting = Volatile.Read(ref _bytes);
        // A large response has queued for its memory, and would starve if it were refused here.
        areReadsRefused = waiting + bytes > MaxBytes && bytes < LargeBytes;
        if (areReadsRefused)
        {
            for (var i = 0; i < batch.Responses.Count; i++)
                batch.Responses[i] = Refused(batch.Responses[i]);
            bytes = batch.CalculateSize();
        }

        Interlocked.Add(ref _bytes, bytes);
        return bytes;
    }

    public void Remove(int bytes) => Interlocked.Add(ref _bytes, -bytes);

    /// <summary>
    /// Replaces the response of a read. Write responses stay: they are short, and the client must know the outcome.
    /// </summary>
    private static BatchCommandsResponse.Types.Response Refused(BatchCommandsResponse.Types.Response response)
    {
        if (response.Message() is not { } message || message is not (IPairsResponse or RawGetResponse or GetResponse))
            return response;
        var refused = (IRegionResponse)message.Descriptor.Parser.ParseFrom(ByteString.Empty);
        refused.RegionError = RegionErrors.ServerIsBusy(
            $"the client has not read {MaxBytes >> 20} MiB of earlier responses yet",
            _backoff
        );
        return BatchCommandsCases.ToResponse(refused);
    }
}
