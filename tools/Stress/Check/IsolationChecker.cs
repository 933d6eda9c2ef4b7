namespace TiKvActors.Stress.Check;

/// <summary>
/// Checks whether a history of transactions satisfies snapshot isolation. It doesn't know the store's timestamps, only
/// what each transaction found and wrote. A transaction that found a version and wrote the key made the next version,
/// and a list shows the order of all its values. The dependencies between transactions follow from that. A write
/// without a read before it leaves the order open, and what can't be known is not reported as an anomaly. Pure.
/// </summary>
internal sealed class IsolationChecker
{
    private readonly record struct Version(string Key, string? Value);

    private readonly IReadOnlyList<CheckedTransaction> _history;
    private readonly bool[] _isCommitted;
    private readonly Dictionary<Version, int> _writers = [];

    /// <summary>Versions that the same transaction replaced itself, with the value that it wrote next.</summary>
    private readonly Dictionary<Version, string> _replaced = [];
    private readonly Dictionary<Version, Version> _successors = [];

    /// <summary>
    /// Transactions, by key, that wrote the key without reading it. Their versions came after the time when the key was
    /// absent.
    /// </summary>
    private readonly Dictionary<string, List<int>> _blindWriters = [];

    private IsolationChecker(IReadOnlyList<CheckedTransaction> history)
    {
        _history = history;
        _isCommitted = [.. history.Select(t => t.Outcome == HistoryOutcome.Ok)];
        for (var i = 0; i < history.Count; i++)
        {
            var last = new Dictionary<string, string>();
            foreach (var (key, value) in history[i].Writes)
            {
                if (!_writers.TryAdd(new Version(key, value), i))
                    throw new ArgumentException(
                        $"{value} was written to {key} twice: every written value must be unique"
                    );
                if (last.TryGetValue(key, out var before))
                    _replaced[new Version(key, before)] = value;
                last[key] = value;
            }
        }
    }

    /// <returns>Null if the transactions could have run sequentially.</returns>
    public static IsolationFinding? Check(IReadOnlyList<CheckedTransaction> history)
    {
        var checker = new IsolationChecker(history);
        if ((checker.CheckReads() ?? checker.OrderVersions()) is { } finding)
            return finding;
        var graph = checker.FindDependencies();
        return checker.FindCycle(graph, withWriteSkew: false)
            ?? checker.CheckFreshness()
            ?? checker.FindCycle(graph, withWriteSkew: true);
    }

    // ---- reads

    /// <summary>
    /// Checks that transactions have read only committed values. That holds for transactions that were rolled back,
    /// too.
    /// </summary>
    private IsolationFinding? CheckReads()
    {
        foreach (var transaction in _history)
        {
            foreach (var read in transaction.Reads)
            {
                if (AnomalyOf(read) is { } anomaly)
                    return new IsolationFinding(
                        anomaly,
                        $"{transaction.Name} found {string.Join(' ', read.Found)} in {read.Key}"
                    );
            }
        }

        return null;
    }

    private Anomaly? AnomalyOf(TxnRead read)
    {
        var known = new HashSet<string>();
        for (var i = 0; i < read.Found.Count; i++)
        {
            var version = new Version(read.Key, read.Found[i]);
            if (!known.Add(read.Found[i]) || !_writers.TryGetValue(version, out var writer))
                return Anomaly.UnwrittenValue;
            if (_history[writer].Outcome == HistoryOutcome.Failed)
                return Anomaly.AbortedRead;
            if (_replaced.TryGetValue(version, out var next) && read.Found.ElementAtOrDefault(i + 1) != next)
                return Anomaly.IntermediateRead;
            _isCommitted[writer] = true;
        }

        return null;
    }

    // ---- versions

    private IsolationFinding? OrderVersions()
    {
        foreach (var read in _history.SelectMany(t => t.Reads))
        {
            for (var i = 1; i < read.Found.Count; i++)
            {
                if (
                    Follow(new Version(read.Key, read.Found[i - 1]), new Version(read.Key, read.Found[i])) is
                    { } finding
                )
                    return finding;
            }
        }

        for (var writer = 0; writer < _history.Count; writer++)
        {
            foreach (var writes in _history[writer].Writes.Where(_ => _isCommitted[writer]).GroupBy(w => w.Key))
            {
                if (Order(writer, writes.Key, [.. writes.Select(w => new Version(w.Key, w.Value))]) is { } finding)
                    return finding;
            }
        }

        return null;
    }

    private IsolationFinding? Order(int writer, string key, Version[] written)
    {
        for (var i = 1; i < written.Length; i++)
            _successors[written[i - 1]] = written[i];
        if (_history[writer].Reads.FirstOrDefault(r => r.Key == key) is { } read)
            return Follow(new Version(key, read.Version), written[0]);
        if (!_blindWriters.TryGetValue(key, out var writers))
            _blindWriters[key] = writers = [];
        writers.Add(writer);
        return null;
    }

    private IsolationFinding? Follow(Version before, Version after)
    {
        if (_successors.TryAdd(before, after) || _successors[before] == after)
            return null;
        var one = _history[_writers[_successors[before]]].Name;
        var other = _history[_writers[after]].Name;
        return new IsolationFinding(
            Anomaly.LostUpdate,
            $"{one} and {other} have both replaced {before.Value ?? "nothing"} in {before.Key}"
        );
    }

    /// <summary>
    /// Returns the writers of versions that came after the one a reader found; only the writer of the next version, if
    /// that is known.
    /// </summary>
    private IEnumerable<int> NextWriters(TxnRead read)
    {
        if (_successors.TryGetValue(new Version(read.Key, read.Version), out var next))
            yield return _writers[next];
        if (read.Version is not null || !_blindWriters.TryGetValue(read.Key, out var blind))
            yield break;
        foreach (var writer in blind)
            yield return writer;
    }

    // ---- dependencies

    private DependencyGraph FindDependencies()
    {
        var graph = new DependencyGraph(_history.Count);
        foreach (var (before, after) in _successors.Where(s => s.Key.Value is not null))
            graph.Add(_writers[before], _writers[after], DependencyKind.WriteWrite, before.Key);
        for (var reader = 0; reader < _history.Count; reader++)
        {
            foreach (var read in _history[reader].Reads.Where(_ => _isCommitted[reader]))
            {
                if (read.Version is { } found)
                    graph.Add(_writers[new Version(read.Key, found)], reader, DependencyKind.WriteRead, read.Key);
                foreach (var writer in NextWriters(read))
                    graph.Add(
                        reader,
                        writer,
                        read.IsLocked ? DependencyKind.LockedReadWrite : DependencyKind.ReadWrite,
                        read.Key
                    );
            }
        }

        return graph;
    }

    private IsolationFinding? FindCycle(DependencyGraph graph, bool withWriteSkew)
    {
        if (graph.FindCycle(withWriteSkew) is not { } cycle)
            return null;
        var steps = cycle.Select(d => $"{_history[d.From].Name} -{d.Kind} {d.Key}-> {_history[d.To].Name}");
        return new IsolationFinding(withWriteSkew ? Anomaly.WriteSkew : Name(cycle), string.Join(", ", steps));
    }

    private static Anomaly Name(IReadOnlyList<Dependency> cycle)
    {
        var antis = cycle.Count(d => d.IsAnti);
        if (antis == 0)
            return cycle.All(d => d.Kind == DependencyKind.WriteWrite)
                ? Anomaly.DirtyWrite
                : Anomaly.CircularInformationFlow;
        if (antis == 1)
            return Anomaly.ReadSkew;
        return cycle.Zip(cycle.Skip(1).Append(cycle[0])).Any(p => p.First.IsAnti && p.Second.IsAnti)
            ? Anomaly.LockedWriteSkew
            : Anomaly.LongFork;
    }

    // ---- time

    /// <summary>Checks that no read misses a commit that was acknowledged, or seen by another read, before.</summary>
    private IsolationFinding? CheckFreshness()
    {
        var visibleSince = _history.Select(t => t.Ended).ToArray();
        foreach (var reader in _history)
        {
            foreach (var read in reader.Reads.Where(r => r.Version is not null))
            {
                var writer = _writers[new Version(read.Key, read.Version)];
                visibleSince[writer] = Math.Min(visibleSince[writer], reader.Ended);
            }
        }

        foreach (var reader in _history)
        {
            foreach (var read in reader.Reads)
            {
                var missed = NextWriters(read).Where(w => visibleSince[w] < reader.Began);
                if (missed.Select(w => _history[w]).FirstOrDefault() is { } writer)
                    return new IsolationFinding(
                        Anomaly.StaleRead,
                        $"{reader.Name} found {read.Version ?? "nothing"} in {read.Key}, "
                            + $"although {writer.Name} had already written a newer value"
                    );
            }
        }

        return null;
    }
}
