using System.Buffers;
using System.Buffers.Binary;
using System.IO.Pipelines;
using System.Runtime.InteropServices;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Turns an RST_STREAM frame for a stream that an HTTP/2 client has not opened into a frame of an unknown type, which
/// servers ignore. gRPC's C core sends such frames for calls that are cancelled before their headers have left. Kestrel
/// would close the connection, and with it end every other call. The fault is the client's (grpc/grpc#19655,
/// grpc/grpc#38758). This class can be removed when clients with it are out of use.
/// </summary>
internal sealed class IdleStreamResetFilter(PipeReader inner) : PipeReader
{
    private const int HeaderBytes = 9;
    private const int PrefaceBytes = 24;
    private const byte Headers = 1;
    private const byte ResetStream = 3;
    private const byte Unknown = 0xff;

    private ReadOnlySequence<byte> _buffer;
    private long _consumed;
    private long _nextFrame = PrefaceBytes;
    private uint _lastStream;

    /// <summary>Ignores such frames on a connection that speaks HTTP/2.</summary>
    public static IDuplexPipe Ignore(IDuplexPipe transport) =>
        new DuplexPipe(new IdleStreamResetFilter(transport.Input), transport.Output);

    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        while (true)
        {
            if (TryExpose(await inner.ReadAsync(cancellationToken), out var result))
                return result;
        }
    }

    public override bool TryRead(out ReadResult result) => inner.TryRead(out result) && TryExpose(result, out result);

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        _consumed += _buffer.Slice(0, consumed).Length;
        inner.AdvanceTo(consumed, examined);
    }

    public override void CancelPendingRead() => inner.CancelPendingRead();

    public override void Complete(Exception? exception = null) => inner.Complete(exception);

    /// <summary>Returns what has been read, but buffers a frame's header until it is complete.</summary>
    private bool TryExpose(ReadResult all, out ReadResult exposed)
    {
        _buffer = all.Buffer;
        while (_buffer.Length - (_nextFrame - _consumed) >= HeaderBytes)
            InspectFrame(_buffer.Slice(_nextFrame - _consumed, HeaderBytes));
        var known = Math.Min(_nextFrame - _consumed, _buffer.Length);
        if (known == 0 && !all.IsCompleted && !all.IsCanceled)
        {
            exposed = default;
            inner.AdvanceTo(_buffer.Start, _buffer.End);
            return false;
        }

        exposed = new ReadResult(all.IsCompleted ? _buffer : _buffer.Slice(0, known), all.IsCanceled, all.IsCompleted);
        return true;
    }

    private void InspectFrame(ReadOnlySequence<byte> frame)
    {
        Span<byte> header = stackalloc byte[HeaderBytes];
        frame.CopyTo(header);
        var stream = BinaryPrimitives.ReadUInt32BigEndian(header[5..]) & int.MaxValue;
        if (header[3] == Headers)
            _lastStream = Math.Max(_lastStream, stream);
        else if (header[3] == ResetStream && stream > _lastStream)
            MemoryMarshal.AsMemory(frame.Slice(3).First).Span[0] = Unknown;
        _nextFrame += HeaderBytes + ((header[0] << 16) | BinaryPrimitives.ReadUInt16BigEndian(header[1..]));
    }
}
