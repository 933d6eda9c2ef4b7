using System.Collections.Immutable;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// The transactions whose locks a snapshot's reads need not wait for, identified by their start timestamps.
/// Thread-safe.
/// </summary>
internal sealed class BypassedLocks
{
    private ImmutableHashSet<ulong> _ignored = [];
    private ImmutableHashSet<ulong> _readThrough = [];

    public void Add(ulong startTs, TxnStatus status, ulong readTs)
    {
        ref var passed = ref status.State == TxnState.Committed && status.CommitTs <= readTs
            ? ref _readThrough
            : ref _ignored;
        ImmutableInterlocked.Update(ref passed, static (all, one) => all.Add(one), startTs);
    }

    /// <summary>Tells the store about these transactions.</summary>
    public void AddTo(Context context)
    {
        context.ResolvedLocks.Add(Volatile.Read(ref _ignored));
        context.CommittedLocks.Add(Volatile.Read(ref _readThrough));
    }
}
