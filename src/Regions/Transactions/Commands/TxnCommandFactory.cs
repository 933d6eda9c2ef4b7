using System.Collections.Frozen;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Commands;

internal static class TxnCommandFactory
{
    private static readonly FrozenDictionary<Type, Func<IRegionRequest, TxnCommand>> _all = new[]
    {
        Of<PrewriteRequest>(m => new Prewrite(m)),
        Of<CommitRequest>(m => new Commit(m)),
        Of<BatchRollbackRequest>(m => new BatchRollback(m)),
        Of<CleanupRequest>(m => new Cleanup(m)),
        Of<PessimisticLockRequest>(m => new PessimisticLock(m)),
        Of<LockAvailableRequest>(m => new FindAvailableKeys(m, m.StartKey)),
        Of<PessimisticRollbackRequest>(m => new PessimisticRollback(m)),
        Of<TxnHeartBeatRequest>(m => new TxnHeartBeat(m)),
        Of<CheckTxnStatusRequest>(m => new CheckTxnStatus(m)),
        Of<CheckSecondaryLocksRequest>(m => new CheckSecondaryLocks(m)),
        Of<ResolveLockRequest>(m => new ResolveLock(m)),
        Of<GCRequest>(m => new CollectGarbage(m)),
        Of<PrepareFlashbackToVersionRequest>(m => new PrepareFlashback(m)),
        Of<FlashbackToVersionRequest>(m => new Flashback(m)),
    }.ToFrozenDictionary();

    private static KeyValuePair<Type, Func<IRegionRequest, TxnCommand>> Of<T>(Func<T, TxnCommand> create)
        where T : IRegionRequest => new(typeof(T), message => create((T)message));

    /// <summary>The types of the requests for which there is a command.</summary>
    public static IReadOnlyList<Type> Requests => _all.Keys;

    /// <param name="checkEntry">
    /// Returns what is wrong with a key and a value of the given length, or null. This depends on the cluster's API
    /// mode.
    /// </param>
    /// <returns>A command, or the reason why the request is invalid.</returns>
    public static (TxnCommand? Command, string? Refusal) Create(
        IRegionRequest message,
        Func<ByteString, long, string?> checkEntry
    )
    {
        if (new RequestChecks(checkEntry).Check(message) is { } refusal)
            return (null, refusal);
        var command = _all[message.GetType()](message);
        return command is Prewrite && command.Keys.Count < ((PrewriteRequest)message).Mutations.Count
            ? (null, "a key occurs twice among the mutations")
            : (command, null);
    }
}
