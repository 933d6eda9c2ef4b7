namespace TiKvActors.Raft;

/// <summary>
/// The term of every entry of the log, also of entries that are no longer in memory. It is stored as runs of equal
/// terms, so that a long log needs only a few pairs.
/// </summary>
internal sealed class TermTable
{
    private readonly List<(ulong FirstIndex, ulong Term)> _runs = [];

    public void Append(ulong index, ulong term)
    {
        if (_runs.Count == 0 || _runs[^1].Term != term)
            _runs.Add((index, term));
    }

    public void RemoveFrom(ulong index)
    {
        while (_runs.Count > 0 && _runs[^1].FirstIndex >= index)
            _runs.RemoveAt(_runs.Count - 1);
    }

    /// <summary>Discards everything before <paramref name="index"/>.</summary>
    public void RemoveBefore(ulong index)
    {
        var covered = 0;
        while (covered + 1 < _runs.Count && _runs[covered + 1].FirstIndex <= index)
            covered++;
        _runs.RemoveRange(0, covered);
    }

    public void Clear() => _runs.Clear();

    /// <summary>Returns the term of the entry at <paramref name="index"/>, which must be in the log.</summary>
    public ulong At(ulong index) => _runs[RunOf(index)].Term;

    /// <summary>
    /// Returns the largest index up to <paramref name="index"/> whose term is at most <paramref name="term"/>; null if
    /// all terms in the table are higher.
    /// </summary>
    public ulong? LastWithTermAtMost(ulong index, ulong term)
    {
        for (var run = RunOf(index); run >= 0; run--)
        {
            if (_runs[run].Term <= term)
                return index;
            index = _runs[run].FirstIndex - 1;
        }
        return null;
    }

    private int RunOf(ulong index)
    {
        int low = 0,
            high = _runs.Count - 1;
        while (low < high)
        {
            var middle = (low + high + 1) / 2;
            if (_runs[middle].FirstIndex <= index)
                low = middle;
            else
                high = middle - 1;
        }
        return low;
    }
}
