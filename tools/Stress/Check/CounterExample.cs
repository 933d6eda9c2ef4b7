namespace TiKvActors.Stress.Check;

/// <summary>Reduces a contradiction to a few operations on one key that no order can explain.</summary>
internal static class CounterExample
{
    /// <summary>
    /// Leaves out operations that the contradiction doesn't need. A read can always be left out. A write can be left
    /// out only if none of the remaining operations has found its value: otherwise its absence would itself be a
    /// contradiction.
    /// </summary>
    /// <param name="operations">Operations that are not linearizable.</param>
    /// <param name="failedAt">The index that <see cref="RegisterChecker.Check"/> returned.</param>
    /// <returns>The remaining operations, by time of invocation.</returns>
    public static IReadOnlyList<RegisterOperation> Minimize(IReadOnlyList<RegisterOperation> operations, int failedAt)
    {
        var end = operations[failedAt].Completed;
        // A write that completes later may not have taken place yet, and a read says nothing before it completes.
        var kept = operations
            .Where(o => o.Invoked <= end && (o.Completed <= end || o.Action != RegisterAction.Read))
            .Select(o => o.Completed <= end ? o : o with { IsCertain = false, Completed = RegisterOperation.Never })
            .OrderBy(o => o.Invoked)
            .ToList();
        for (var size = Math.Max(1, kept.Count / 2); ; size = Math.Max(1, size / 2))
        {
            var before = kept.Count;
            for (var first = 0; first < kept.Count; )
            {
                var fewer = WithoutSome(kept, first, size);
                if (fewer.Count < kept.Count && RegisterChecker.Check(fewer).Verdict == RegisterVerdict.NotLinearizable)
                    kept = fewer;
                else
                    first += size;
            }

            if (size == 1 && kept.Count == before)
                return WithoutIrrelevantDeletes(kept);
        }
    }

    /// <summary>
    /// Leaves out deletes if it doesn't matter whether they took place. They can't be left out like other writes,
    /// because many deletes can explain the same absent key.
    /// </summary>
    private static List<RegisterOperation> WithoutIrrelevantDeletes(List<RegisterOperation> all)
    {
        var kept = new List<RegisterOperation>(all);
        var irrelevant = new List<RegisterOperation>();
        foreach (var delete in all.Where(o => o is { Action: RegisterAction.Write, Value: null }))
        {
            kept.Remove(delete);
            irrelevant.Add(delete with { IsCertain = false });
            if (RegisterChecker.Check([.. kept, .. irrelevant]).Verdict == RegisterVerdict.NotLinearizable)
                continue;
            kept.Add(delete);
            irrelevant.RemoveAt(irrelevant.Count - 1);
        }

        return [.. kept.OrderBy(o => o.Invoked)];
    }

    private static List<RegisterOperation> WithoutSome(List<RegisterOperation> all, int first, int count)
    {
        var last = Math.Min(all.Count, first + count);
        var found = new HashSet<string>(StringComparer.Ordinal);
        var absentIsFound = false;
        for (var i = 0; i < all.Count; i++)
        {
            if (
                all[i].Action == RegisterAction.Write
                || (all[i].Action == RegisterAction.Read && i >= first && i < last)
            )
                continue;
            if (all[i].Found is { } value)
                found.Add(value);
            else
                absentIsFound = true;
        }

        bool MayGo(RegisterOperation o) =>
            o.Action == RegisterAction.Read || !(o.Value is null ? absentIsFound : found.Contains(o.Value));
        return [.. all.Where((o, i) => i < first || i >= last || !MayGo(o))];
    }
}
