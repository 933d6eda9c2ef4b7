using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// The snapshot that a transaction reads. A pessimistic lock that encounters a newer commit makes it outdated, because
/// it lacks what the lock's last holder wrote. An outdated snapshot is replaced if nothing was read from it. The calls
/// of a pessimistic transaction use this class one at a time.
/// </summary>
/// <param name="start">
/// The snapshot at the start timestamp. The transaction holds it against GC, which covers later ones.
/// </param>
internal sealed class TransactionSnapshot(TxnContext cluster, Snapshot start)
{
    /// <summary>The lock with the highest timestamp above the snapshot; null unless the snapshot is outdated.</summary>
    private (ByteString Key, ulong Timestamp)? _newerLock;

    public Snapshot Current { get; private set; } = start;

    /// <summary>True once a read has started. <see cref="Current"/> doesn't change after that.</summary>
    public bool HasReads { get; private set; }

    public void NoteLock(ByteString key, AcquiredLock taken)
    {
        if (taken.ForUpdateTs > (_newerLock?.Timestamp ?? Current.Timestamp))
            _newerLock = (key, taken.ForUpdateTs);
    }

    /// <summary>Prepares <see cref="Current"/> for a read of keys that the transaction has not locked.</summary>
    /// <exception cref="WriteConflictException">The snapshot is outdated, and cannot be replaced.</exception>
    public async ValueTask BeginReadAsync(CancellationToken cancellation)
    {
        await RefreshIfUnreadAsync(cancellation).ConfigureAwait(false);
        if (_newerLock is { } newer)
            throw Conflict(newer.Key);
        HasReads = true;
    }

    public async ValueTask RefreshIfUnreadAsync(CancellationToken cancellation)
    {
        if (HasReads || _newerLock is not { } newer)
            return;
        var call = cluster.Start("creating a snapshot", RetrySafety.Read, cancellation);
        var now = await cluster.TimestampAsync(call).ConfigureAwait(false);
        // A store may have chosen a commit timestamp that PD has not reached yet.
        while (now < newer.Timestamp)
        {
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
            call.ThrowIfEnded();
            now = await cluster.TimestampAsync(call).ConfigureAwait(false);
        }

        Current.Dispose();
        Current = new Snapshot(cluster, now);
        _newerLock = null;
    }

    private WriteConflictException Conflict(ByteString requestKey)
    {
        var key = cluster.Keys.ToUserKey(requestKey).ToArray();
        return new WriteConflictException(
            $"the call that locked key {KeyText.Brief(key)} encountered a commit that is newer than this "
                + "transaction's earlier reads, so further reads would be outdated: run it again, "
                + "and lock keys before the first read",
            key,
            conflictTimestamp: 0
        );
    }
}
