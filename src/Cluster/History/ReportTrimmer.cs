using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.History;

/// <summary>Makes a node's report small enough to be sent.</summary>
internal static class ReportTrimmer
{
    /// <summary>
    /// Halves the largest list of a report until the report fits. The newest entries and the longest lock waits remain.
    /// Settings are kept or dropped as a whole, because a missing one would look like a difference between nodes.
    /// </summary>
    public static void Fit(NodeReport report, int maxBytes)
    {
        while (report.CalculateSize() > maxBytes)
        {
            (long Bytes, Action Shrink)[] lists =
            [
                Part(report.Samples, all => all.TakeLast(all.Count / 2)),
                Part(report.Events, NewerHalfOfEachKind),
                Part(report.SlowRequests, FirstHalf),
                Part(report.LockWaits, FirstHalf),
                Part(report.RoundTrips, FirstHalf),
                Part(report.Shards, FirstHalf),
                Part(report.Settings, _ => []),
                Part(report.Problems, FirstHalf, CodedOutputStream.ComputeStringSize),
            ];
            var largest = lists.MaxBy(list => list.Bytes);
            if (largest.Bytes == 0)
                return;
            largest.Shrink();
        }
    }

    /// <summary>Truncates a string that is too long, and marks it as truncated.</summary>
    public static string Shorten(string text, int maxLength) =>
        text.Length <= maxLength
            ? text
            : $"{text.AsSpan(0, maxLength - (char.IsHighSurrogate(text[maxLength - 2]) ? 2 : 1))}…";

    private static (long, Action) Part<T>(RepeatedField<T> list, Func<RepeatedField<T>, IEnumerable<T>> keep)
        where T : IMessage => Part(list, keep, item => CodedOutputStream.ComputeMessageSize(item));

    private static (long, Action) Part<T>(
        RepeatedField<T> list,
        Func<RepeatedField<T>, IEnumerable<T>> keep,
        Func<T, int> sizeOf
    )
    {
        return (list.Sum(item => (long)sizeOf(item)), Shrink);

        void Shrink()
        {
            var kept = keep(list).ToList();
            list.Clear();
            list.AddRange(kept);
        }
    }

    private static IEnumerable<T> FirstHalf<T>(RepeatedField<T> all) => all.Take(all.Count / 2);

    /// <summary>Limits each kind to half of the most frequent one, so that rare kinds are cut last.</summary>
    private static IEnumerable<NodeEvent> NewerHalfOfEachKind(RepeatedField<NodeEvent> all)
    {
        var kinds = all.Index().GroupBy(e => e.Item.Kind).ToList();
        var limit = kinds.Max(kind => kind.Count()) / 2;
        return kinds.SelectMany(kind => kind.Take(limit)).OrderBy(e => e.Index).Select(e => e.Item);
    }
}
