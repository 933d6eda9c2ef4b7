using TiKvActors.Client;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Compares what a watch has seen since the cluster's start with the history of the clients, whose values are unique.
/// Pure.
/// </summary>
internal static class WatchChecker
{
    /// <summary>Returns whether a copy that is built from the updates has exactly these pairs.</summary>
    public static bool EndsWith(IEnumerable<WatchUpdate> updates, IReadOnlyList<Pair> pairs)
    {
        var copy = new Dictionary<TikvBytes, TikvBytes>();
        foreach (var change in updates.SelectMany(update => update.Changes))
            Apply(copy, change);
        return copy.Count == pairs.Count && pairs.All(pair => copy.GetValueOrDefault(pair.Key) == pair.Value);
    }

    /// <returns>The first difference; null if none.</returns>
    public static string? FindProblem(
        IReadOnlyList<WatchUpdate> updates,
        WatchOptions options,
        IReadOnlyList<HistoryOperation> history
    )
    {
        var writers = new Dictionary<string, HistoryOperation>();
        foreach (
            var write in history.Where(o =>
                o is { IsWrite: true, IsSerializable: false, Outcome: not HistoryOutcome.Failed }
            )
        )
        {
            foreach (var value in (options.Raw ? write.Values : write.Written).OfType<string>())
                writers[value] = write;
        }

        var seen = updates
            .SelectMany(u => u.Changes)
            .Where(c => c.Kind == ChangeKind.Put)
            .Select(c => $"{c.Value}")
            .ToHashSet();
        if (seen.FirstOrDefault(value => !writers.ContainsKey(value)) is { } foreign)
            return $"the watch saw {foreign}, which no client has written";
        // A raw watch may miss values before a reset.
        if (options.Raw)
            return null;
        var missed = writers
            .Where(w => !seen.Contains(w.Key))
            .FirstOrDefault(w =>
                w.Value.Outcome == HistoryOutcome.Ok || w.Value.Written.OfType<string>().Any(seen.Contains)
            );
        return missed.Key is null
            ? FindDisorder(updates, options.Ordered, writers)
            : $"the watch missed {missed.Key} of {missed.Value.Name}";
    }

    private static string? FindDisorder(
        IReadOnlyList<WatchUpdate> updates,
        bool isOrdered,
        Dictionary<string, HistoryOperation> writers
    )
    {
        var copy = new Dictionary<TikvBytes, TikvBytes>();
        var mark = 0ul;
        var last = 0ul;
        foreach (var update in updates)
        {
            foreach (var change in update.Changes)
            {
                // Each transaction has read the value that it replaces.
                var writer = writers[$"{change.Value}"];
                var read = writer.Values[writer.Keys.ToList().IndexOf($"{change.Key}")] ?? "";
                if (read != $"{copy.GetValueOrDefault(change.Key)}" || read != $"{change.PreviousValue}")
                    return $"the watch saw {change} after {copy.GetValueOrDefault(change.Key)}, "
                        + $"but it has replaced {read}";
                if (change.CommitTimestamp <= mark || (isOrdered && change.CommitTimestamp < last))
                    return $"the watch saw {change} after timestamp {Math.Max(mark, last)}";
                last = change.CommitTimestamp;
                Apply(copy, change);
            }

            if (update.Kind == UpdateKind.Progress)
                mark = update.Cursor!.Value.Timestamp;
            if (!isOrdered)
                continue;
            var surplus = copy.Values.Sum(value => Accounts.BalanceOf(value.ToArray()) - Accounts.BalanceOf(null));
            if (surplus != 0)
                return $"the total of the watch's copy is off by {surplus} at {update.Cursor}";
        }

        return null;
    }

    private static void Apply(Dictionary<TikvBytes, TikvBytes> copy, KeyChange change)
    {
        if (change.Kind == ChangeKind.Put)
            copy[change.Key] = change.Value;
        else if (change.Kind == ChangeKind.Delete)
            copy.Remove(change.Key);
        else
            copy.Keys.Where(key => RegionKeys.Contains(change.Key.Span, change.EndKey.Span, key.Span))
                .ToList()
                .ForEach(key => copy.Remove(key));
    }
}
