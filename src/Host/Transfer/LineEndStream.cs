namespace TiKvActors.Host.Transfer;

/// <summary>Passes a file to the CSV parser, and notes how its lines end, which the parser doesn't tell.</summary>
internal sealed class LineEndStream(Stream file) : Stream
{
    /// <summary>The offsets of carriage returns that no line feed follows, and that the caller has not passed.</summary>
    private readonly Queue<long> _loneReturns = [];

    private long _position;
    private byte _previous;
    private bool _hasLineFeed;

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => _position;
        set => throw new NotSupportedException();
    }

    /// <summary>Returns whether a byte is a lone carriage return in a file whose lines end with line feeds.</summary>
    /// <param name="offset">Must not decrease from call to call.</param>
    public bool IsStrayReturn(long offset)
    {
        var isLone = false;
        while (_loneReturns.TryPeek(out var next) && next <= offset)
            isLone = _loneReturns.Dequeue() == offset;
        return isLone && _hasLineFeed;
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        var count = await file.ReadAsync(buffer, cancellationToken);
        foreach (var current in buffer.Span[..count])
        {
            if (current == '\n')
                _hasLineFeed = true;
            else if (_previous == '\r')
                _loneReturns.Enqueue(_position - 1);
            _previous = current;
            _position++;
        }

        return count;
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    public override void Flush() { }
}
