using TiKvActors.Protocol;
using TiKvActors.Protocol.Deadlockpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Gets from PD what transactions need: a timestamp above all earlier reads, and the detection of deadlocks across
/// regions.
/// </summary>
internal sealed class TxnPdRequests(
    PeerContext context,
    RaftNode raft,
    TxnScheduler scheduler,
    IPeerTransport transport
)
{
    private static readonly TimeSpan TimestampTimeout = TimeSpan.FromSeconds(1);

    // PD's response echoes how many timestamps were requested. Successive requests ask for different numbers, so that a
    // late response is not mistaken for the expected one.
    private const uint DistinctCounts = 1000;

    private TimeSpan? _timestampAskedAt;
    private uint _timestampsAsked;
    private ulong _termOfTimestamp;

    public void CarryOut(TxnSchedulerOutput output)
    {
        if (output.WantsNewTimestamp)
            _timestampAskedAt = null;
        if (output.WantsTimestamp || output.WantsNewTimestamp)
            AskForTimestamp();
        if (output.LockWaits.Count + output.EndedLockWaits.Count > 0)
            ReportLockWaits(output);
    }

    /// <summary>Ignores a timestamp that is still in progress: see <see cref="TxnScheduler.Merged"/>.</summary>
    public void OnMerged() => _timestampAskedAt = null;

    /// <summary>
    /// Asks PD for a timestamp, unless a request is already in progress. If no response comes within
    /// <see cref="TimestampTimeout"/>, the next call asks again.
    /// </summary>
    private void AskForTimestamp()
    {
        if (_timestampAskedAt is { } asked && context.Now - asked < TimestampTimeout)
            return;
        _timestampAskedAt = context.Now;
        _timestampsAsked = _timestampsAsked % DistinctCounts + 1;
        _termOfTimestamp = raft.Term;
        transport.TellPd(new TsoRequest { Header = context.PdHeader(), Count = _timestampsAsked });
    }

    public void OnTimestamp(TsoResponse response)
    {
        if (_timestampAskedAt is null || response.Header?.Error is not null || response.Count != _timestampsAsked)
            return;
        _timestampAskedAt = null;
        var issued = TimestampLayout.Compose(response.Timestamp.Physical, response.Timestamp.Logical);
        scheduler.TimestampIssued(_termOfTimestamp, (ulong)issued, context.Now);
    }

    private void ReportLockWaits(TxnSchedulerOutput output) =>
        transport.TellPd(
            new ReportLockWaitsRequest
            {
                Header = context.PdHeader(),
                Waits = { output.LockWaits.Select(ToEntry) },
                Ended = { output.EndedLockWaits.Select(ToEntry) },
            }
        );

    public WaitForEntry ToEntry(LockWaiter wait)
    {
        var key = RegionKeys.ToTxnKey(wait.Key);
        return new WaitForEntry
        {
            Txn = wait.StartTs,
            WaitForTxn = wait.LockTs,
            Key = key,
            KeyHash = KeyFingerprint.Of(key.Span),
            ResourceGroupTag = wait.Request.Context.ResourceGroupTag,
            WaitTime = (ulong)Math.Max(0, (context.Now - wait.Since).TotalMilliseconds),
        };
    }

    public void OnCycles(ReportLockWaitsResponse response)
    {
        foreach (var cycle in response.Cycles)
        {
            // The last wait of the chain is for a key that the deadlocked transaction itself has locked.
            var held = cycle.WaitChain.Count > 0 ? cycle.WaitChain[^1] : cycle.Wait;
            var deadlock = new Deadlock
            {
                LockTs = cycle.Wait.WaitForTxn,
                LockKey = cycle.Wait.Key,
                DeadlockKey = held.Key,
                DeadlockKeyHash = held.KeyHash,
                WaitChain = { cycle.WaitChain, cycle.Wait },
            };
            context.Counters.Deadlocks.Add(1);
            scheduler.DeadlockFound(cycle.Wait.Txn, RegionKeys.FromTxnKey(cycle.Wait.Key), deadlock);
        }
    }
}
