using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Support;

/// <summary>Executes transactional commands sequentially, on rows in memory.</summary>
internal sealed class TestRegion
{
    private const int Places = 100;

    private Region _region = new() { Id = 1 };
    private WriteTimestampCache _proposed = new(Places);
    private RecentWriteFilter? _known;

    private readonly EmptyRangeCache _cleared = new(minKeys: 1);
    private ulong _applied;

    public DataState State { get; set; } = DataState.Empty;

    /// <summary>The highest timestamp at which the region was read; null if unknown.</summary>
    public ulong? HighestReadTs { get; set; } = 0;

    /// <summary>
    /// Changes the leader. The new one knows of earlier writes only that they are no newer than a timestamp.
    /// </summary>
    public void ChangeLeader(ulong issuedTs) =>
        _known = new RecentWriteFilter(_proposed = new WriteTimestampCache(Places), issuedTs);

    /// <summary>Limits the next commands to a region's range.</summary>
    public void SetRange(Region region) =>
        _region = new Region(_region) { StartKey = region.StartKey, EndKey = region.EndKey };

    public MvccReader Read(KnownLocks? locks = null) =>
        new(new DataStateSnapshot(State)) { RecentWriteFilter = _known, KnownLocks = locks };

    /// <summary>Scans the whole region. The scan skips ranges in which earlier scans have found no values.</summary>
    public SnapshotScanner Scan(ReadView view) =>
        new(new DataStateSnapshot(State), view, [], [], cleared: _cleared, appliedIndex: _applied);

    /// <param name="maxSteps">The number of steps after which the store crashes.</param>
    /// <returns>
    /// The last decision (a response, or that the request waits for a lock), or the reason why the request was refused.
    /// </returns>
    public (TxnDecision? Decision, int Steps, string? Refusal) Execute(
        IRegionRequest message,
        int maxSteps = int.MaxValue
    )
    {
        var (command, refusal) = TxnCommandFactory.Create(message, (key, bytes) =>
            RequestLimits.CheckEntry(key.Span, bytes)
        );
        if (command is null)
            return (null, 0, refusal);
        for (var steps = 1; ; steps++)
        {
            if (HighestReadTs is { } reads)
                HighestReadTs = Math.Max(reads, command.ReadTs);
            var decision = Decide(command);
            Apply(command, WritesOf(decision));
            if (decision is TxnDecision.SetFlashback guard)
            {
                _region = RegionTransitions.WithFlashback(_region, guard.StartTs);
                decision = guard.Then;
            }
            if (decision is not TxnDecision.Next next || steps == maxSteps)
                return (decision, steps, null);
            command = next.Command;
        }
    }

    /// <summary>
    /// Decides the command twice, as happens to a request that waits for a lock: the first decision must not change the
    /// second. The writes must be the same whether the locks are known or have to be read.
    /// </summary>
    private TxnDecision Decide(TxnCommand command)
    {
        var first = DecideOnce(command, LocksOf(command));
        var second = DecideOnce(command, null);
        Assert.Equal(WritesOf(first)?.Mutations ?? [], WritesOf(second)?.Mutations ?? []);
        return second;
    }

    private KnownLocks LocksOf(TxnCommand command)
    {
        using var reader = Read();
        return new KnownLocks(command.Keys, [.. command.Keys.Select(key => reader.ReadLock(key.Span))]);
    }

    private TxnDecision DecideOnce(TxnCommand command, KnownLocks? locks)
    {
        TxnDecision decision;
        using (var reader = Read(locks))
            decision = command.Decide(reader, _region);
        return decision is TxnDecision.CommitAboveReads decided ? decided.ChooseCommitTs(HighestReadTs) : decision;
    }

    private static TxnWriteBatch? WritesOf(TxnDecision decision) =>
        decision switch
        {
            TxnDecision.Respond response => response.Writes,
            TxnDecision.Next next => next.Writes,
            _ => null,
        };

    private void Apply(TxnCommand command, TxnWriteBatch? writes)
    {
        for (var i = 1; i < command.Keys.Count; i++)
            Assert.True(KeyRanges.Compare(command.Keys[i - 1], command.Keys[i]) < 0);
        Assert.InRange(writes?.Bytes ?? 0, 0, RequestLimits.MaxEntryBytes);
        if (writes?.GcSafePoint > _region.GcSafePoint)
            _region = RegionTransitions.WithSafePoint(_region, writes.GcSafePoint);
        foreach (var mutation in writes?.Mutations ?? [])
        {
            var key = mutation.Put?.Key ?? mutation.Delete.Key;
            Assert.Contains(command.Keys, k => key.Span.StartsWith(k.Span));
            Assert.True(ColumnFamilies.TryParse(mutation.Put?.Cf ?? mutation.Delete.Cf, out var family));
            if (family == ColumnFamily.Write && mutation.CmdType == CmdType.Put)
            {
                _proposed.Add(key.Span);
                _cleared.Written(key.Span, ++_applied);
            }

            State = State.With(
                family,
                mutation.CmdType == CmdType.Put
                    ? State[family].With(key, mutation.Put!.Value.ToByteArray())
                    : State[family].Without(key)
            );
        }

        _cleared.NoteLocks(State.Lock.All.Length, ++_applied);
    }
}
