using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;
using KeyRange = TiKvActors.Client.KeyRange;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Keeps an immediate, an ordered and a raw watch running, and restarts them from their cursors occasionally. At the
/// end, what they saw must equal what the stores have written.
/// </summary>
internal sealed class WatchRun(StoreCluster cluster)
{
    public static readonly IReadOnlyList<string> Probes =
    [
        "watches: congested",
        "watches: epochNotMatch",
        "watches: notLeader",
        "watches: further passes",
        "watches: history lost",
        "watches: resumed",
        "watches: transactions in parts",
        "watches: bank totals",
        "watches: Delete",
        "watches: DeleteRange",
        "watches: Reset",
    ];

    private readonly List<SimWatcher> _all = [];
    private readonly List<SimWatcher> _running = [];

    /// <summary>All commits and range deletions, in the order in which some store first wrote them.</summary>
    private readonly OrderedDictionary<(string Key, ulong Ts, bool IsRangeDeletion), KeyChange> _history = [];

    public void Start()
    {
        Begin(new WatchOptions { PreviousValues = true });
        Begin(
            new WatchOptions
            {
                Ordered = true,
                PreviousValues = true,
                MaxBufferBytes = cluster.World.Pick([400, 900, 3000, 1 << 20]),
            }
        );
        Begin(new WatchOptions { Raw = true, CurrentValues = true });
        Supervise();
    }

    public void ObserveRecord(ByteString versioned, DataState state)
    {
        var key = MvccKeys.RegionKeyOf(versioned.Span).ToArray();
        var commitTs = MvccKeys.TimestampOf(versioned.Span);
        using var reader = new MvccReader(new DataStateSnapshot(state));
        if (reader.SeekWrite(key, commitTs)!.Value.Write is not { ChangesData: true, GcFence: null } record)
            return;
        var change =
            record.Kind == WriteKind.Put
                ? new KeyChange(ChangeKind.Put, Memcomparable.Decode(key), reader.ReadValue(key, record).Memory)
                : new KeyChange(ChangeKind.Delete, Memcomparable.Decode(key), default);
        Record(change with { CommitTimestamp = commitTs, StartTimestamp = record.StartTs });
    }

    public void ObserveRegion(Protocol.Metapb.Region region)
    {
        var rangeDeletion = new KeyChange(ChangeKind.DeleteRange, RangeDeletingClient.Key.Memory, default)
        {
            EndKey = RangeDeletingClient.End.Memory,
        };
        if (region.RangeDeletedAt != 0)
            Record(
                rangeDeletion with
                {
                    CommitTimestamp = region.RangeDeletedAt,
                    StartTimestamp = region.RangeDeletedAt,
                }
            );
    }

    /// <summary>
    /// Returns whether the transactional watches have passed a timestamp, and the raw one has the leaders' values.
    /// </summary>
    public bool HaveReached(ulong timestamp) =>
        _running.TrueForAll(watcher =>
            watcher.Options.Raw
                ? Apply([], watcher.Updates.SelectMany(u => u.Changes))
                    .Select(p => $"{p.Key}={p.Value}")
                    .Order()
                    .SequenceEqual(RawValues().Order())
                : watcher.Updates is [.., { Kind: UpdateKind.Progress, Cursor: { } mark }]
                    && mark.Timestamp >= timestamp
        );

    public void Stop()
    {
        _running.ForEach(watcher => watcher.Stop());
        _running.Clear();
    }

    public void Check()
    {
        var history = _history
            .Values.OrderBy(PlaceOf)
            .ThenBy(change => $"{change.Key}", StringComparer.Ordinal)
            .ToList();
        Check(
            ByKey(history).SequenceEqual(ByKey(_history.Values)),
            "a key was not written in the order of its timestamps"
        );
        foreach (var watcher in _all.Where(w => !w.Options.Raw && w.Updates.Count > 0))
            Check(watcher, history);
        foreach (
            var change in _all.SelectMany(w => w.Updates)
                .SelectMany(u => u.Changes)
                .Where(c => c.CommitTimestamp > 0 || c.Kind == ChangeKind.Reset)
        )
            Count($"{change.Kind}");
    }

    private void Check(SimWatcher watcher, List<KeyChange> history)
    {
        var start = ChangePosition.Of(watcher.Options.From ?? watcher.Updates[0].Cursor!.Value);
        var copy = Apply([], history.Where(change => !PlaceOf(change).IsAfter(start)));
        var missing = history.FindAll(change => PlaceOf(change).IsAfter(start));
        foreach (var update in watcher.Updates)
        {
            foreach (var change in update.Changes)
            {
                var next = missing.Find(other => watcher.Options.Ordered || other.Key == change.Key);
                Check(
                    change with { PreviousValue = default } == next,
                    $"{watcher.Options} delivers {change} instead of {next}"
                );
                Check(
                    change.Kind == ChangeKind.DeleteRange
                        || change.PreviousValue?.ToString() == copy.GetValueOrDefault($"{change.Key}"),
                    $"{change} has a wrong previous value"
                );
                missing.Remove(next!);
                Apply(copy, [change]);
            }

            var cursor = ChangePosition.Of(update.Cursor!.Value);
            Check(
                !start.IsAfter(cursor) && missing.TrueForAll(c => PlaceOf(c).IsAfter(cursor)),
                $"{watcher.Options} skips {missing.FirstOrDefault()}"
            );
            start = cursor;
            if (!watcher.Options.Ordered)
                continue;
            Check(
                update.IsPartial || BankClient.IsBalanced(copy),
                $"the copy of the bank has a wrong total at {cursor}"
            );
            Count(update.IsPartial ? "transactions in parts" : "bank totals");
        }
    }

    private void Begin(WatchOptions options)
    {
        var keys = WatchedKeys.Of(
            options.Raw ? cluster.Keys.Raw : new TxnKeySpace(APIVersion.V1, KeyspaceId.Default),
            KeyRange.All
        );
        var watcher = new SimWatcher(cluster, keys, options);
        _all.Add(watcher);
        _running.Add(watcher);
        watcher.Start();
    }

    private void Supervise() => cluster.World.After(cluster.Timeout, () =>
        {
            foreach (
                var watcher in _running.FindAll(w =>
                    w.HasEnded || (!w.Options.Raw && !cluster.ClientsAreDone && cluster.World.Chance(0.05))
                )
            )
            {
                watcher.Stop();
                _running.Remove(watcher);
                Count(watcher.HasLostHistory ? "history lost" : "resumed");
                var from =
                    watcher.HasLostHistory || watcher.Updates.Count == 0
                        ? null
                        : cluster.World.Pick(watcher.Updates).Cursor;
                Begin(watcher.Options with { From = from });
            }

            if (_running.Count > 0)
                Supervise();
        });

    private IEnumerable<string> RawValues() =>
        from key in cluster.Keys.Region.Zip(cluster.Keys.Names)
        from leader in cluster.Leaders()
        where KeyRanges.Contains(leader.Shell.Peer!.Region, key.First)
        let stored = new DataStateSnapshot(leader.Store.Data.State).Get(ColumnFamily.Default, key.First.Span)
        where stored is not null
        select $"{key.Second}={(TikvBytes)RawValue.Decode(cluster.Mode, [], stored).UserValue}";

    private static Dictionary<string, string> Apply(Dictionary<string, string> copy, IEnumerable<KeyChange> changes)
    {
        foreach (var change in changes)
        {
            var end = change.Kind is ChangeKind.Put or ChangeKind.Delete ? KeyRange.Key(change.Key).End : change.EndKey;
            foreach (
                var key in copy.Keys.Where(key => RegionKeys.Contains(change.Key.Span, end.Span, ((TikvBytes)key).Span))
            )
                copy.Remove(key);
            if (change.Kind == ChangeKind.Put)
                copy[$"{change.Key}"] = $"{change.Value}";
        }

        return copy;
    }

    private static ChangePosition PlaceOf(KeyChange change) => new(change.CommitTimestamp, change.StartTimestamp);

    private static IEnumerable<KeyChange> ByKey(IEnumerable<KeyChange> changes) =>
        changes.OrderBy(c => $"{c.Key}", StringComparer.Ordinal);

    private void Record(KeyChange change) =>
        _history.TryAdd(($"{change.Key}", change.CommitTimestamp, change.Kind == ChangeKind.DeleteRange), change);

    private void Count(string what) => cluster.World.Coverage.Count($"watches: {what}");

    private void Check(bool holds, string message) => cluster.Checker.Check(holds, () => $"watches: {message}");
}
