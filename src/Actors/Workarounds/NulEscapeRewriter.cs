using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.InteropServices;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Lets HTTP/1.1 requests for the region of a key contain <c>%00</c>, as TiDB's keys do. Kestrel refuses such a path,
/// and has no setting for it. So this reader turns the escape into an invalid one of the same length, which Kestrel
/// leaves alone. It can be removed when Kestrel has such a setting.
/// </summary>
internal sealed class NulEscapeRewriter(PipeReader inner) : PipeReader
{
    private const string Masked = "%_0";

    public static IDuplexPipe Allow(IDuplexPipe transport) =>
        new DuplexPipe(new NulEscapeRewriter(transport.Input), transport.Output);

    /// <summary>Returns a path as the client has sent it.</summary>
    public static string Unmask(string path) => path.Replace(Masked, "%00", StringComparison.Ordinal);

    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        var result = await inner.ReadAsync(cancellationToken);
        Mask(result.Buffer);
        return result;
    }

    public override bool TryRead(out ReadResult result)
    {
        if (!inner.TryRead(out result))
            return false;
        Mask(result.Buffer);
        return true;
    }

    public override void AdvanceTo(SequencePosition consumed) => inner.AdvanceTo(consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) =>
        inner.AdvanceTo(consumed, examined);

    public override void CancelPendingRead() => inner.CancelPendingRead();

    public override void Complete(Exception? exception = null) => inner.Complete(exception);

    // Kestrel consumes a request's first line only when it is complete, so that line is always at the start of the
    // buffer.
    private static void Mask(ReadOnlySequence<byte> buffer)
    {
        var reader = new SequenceReader<byte>(buffer);
        if (!reader.IsNext("GET /pd/api/v1/region/key/"u8, advancePast: true))
            return;
        while (reader.TryRead(out var next) && (char)next is not (' ' or '?' or '\n'))
        {
            if (next == '%' && reader.IsNext("00"u8))
                MemoryMarshal.AsMemory(reader.UnreadSequence.First).Span[0] = (byte)Masked[1];
        }
    }
}
