namespace TiKvActors.Host.Transfer;

/// <summary>Passes a file to the CSV parser, and notes how its lines end, which the parser doesn't tell.</summary>
internal sealed class LineEndReader(StringReader head, TextReader rest) : TextReader
{
    /// <summary>The lines that end with a lone carriage return, and that the caller has not passed.</summary>
    private readonly Queue<long> _loneReturns = [];

    private char _previous;
    private bool _hasLineFeed;

    public long LineBreaks { get; private set; }

    /// <summary>Returns whether a line ends with a lone carriage return, although others have line feeds.</summary>
    /// <param name="line">Must not decrease from call to call.</param>
    public bool EndsWithStrayReturn(long line)
    {
        var isLone = false;
        while (_loneReturns.TryPeek(out var next) && next <= line)
            isLone = _loneReturns.Dequeue() == line;
        return isLone && _hasLineFeed;
    }

    public override async ValueTask<int> ReadAsync(Memory<char> buffer, CancellationToken cancellationToken = default)
    {
        var count = await (head.Peek() >= 0 ? head : rest).ReadAsync(buffer, cancellationToken);
        foreach (var current in buffer.Span[..count])
        {
            if (_previous == '\r' && current != '\n')
                _loneReturns.Enqueue(LineBreaks);
            if (current == '\r' || (current == '\n' && _previous != '\r'))
                LineBreaks++;
            _hasLineFeed |= current == '\n';
            _previous = current;
        }

        return count;
    }
}
