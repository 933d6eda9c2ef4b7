using Google.Protobuf;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>Takes a transaction's pessimistic locks, and notes them in its buffer and its snapshot.</summary>
/// <param name="fail">Rolls the transaction back because of an error.</param>
internal sealed class TransactionLocks(
    TransactionState state,
    CallQueue calls,
    RetryState retry,
    Func<Exception, Exception> fail
)
{
    private TransactionLifetime Lifetime => state.Lifetime;

    private TransactionSnapshot Snapshot => state.Snapshot;

    private WriteBuffer Writes => state.Writes;

    /// <summary>Null until the transaction locks a key at its store.</summary>
    public PessimisticLocks? Taken { get; private set; }

    /// <summary>Takes the locks that the transaction lacks, and returns them.</summary>
    public async Task<AcquiredLock[]> LockAsync(
        List<ByteString> requestKeys,
        LockPurpose purpose,
        TimeSpan? wait,
        CancellationToken cancellation
    )
    {
        calls.AssertEntered();
        retry.NoteLocking(requestKeys);
        List<KeyToLock> wanted;
        using (Lifetime.EnterIfOpen())
            wanted = Writes
                .FindUnlocked(requestKeys)
                .ConvertAll(key => new KeyToLock(key, Snapshot.MustBeUnchanged(key, purpose)));
        AcquiredLock[] taken = [];
        if (wanted.Count > 0)
        {
            var primary = Writes.Primary ?? wanted[0].Key;
            taken = await TakeAsync(
                    locks => locks.TakeAsync(wanted, primary, Snapshot.NewestTimestamp, wait, cancellation),
                    wanted.Count,
                    cancellation
                )
                .ConfigureAwait(false);
        }

        using (Lifetime.EnterIfOpen())
        {
            for (var i = 0; i < taken.Length; i++)
            {
                Writes.Lock(wanted[i].Key, state.IsPessimistic ? taken[i] : null);
                Snapshot.NoteLock(wanted[i].Key, taken[i], purpose);
            }

            requestKeys.ForEach(key => Writes.Find(key)!.IsOnlyReserved = false);
        }

        return taken;
    }

    /// <summary>Locks the first keys of a range that no other transaction has locked.</summary>
    public async Task<List<Pair>> LockAvailableAsync(ReadRange range, int limit, CancellationToken cancellation)
    {
        calls.AssertEntered();
        // This does not count as a read of the snapshot: it returns only keys that it has locked.
        await Snapshot.RefreshIfUnreadAsync(cancellation).ConfigureAwait(false);
        var locked = new List<Pair>();
        ReadRange? rest = range;
        while (rest is not null && locked.Count < limit)
        {
            var page = await LockPageAsync(rest.Value, limit - locked.Count, cancellation).ConfigureAwait(false);
            foreach (var pair in page.Pairs)
                locked.Add(new Pair(state.Context.Keys.ToUserKey(pair.Key).ToArray(), pair.Value.ToByteArray()));
            rest = page.Rest;
        }

        Lifetime.ThrowIfEnded();
        return locked;
    }

    public void RollBack()
    {
        if (Taken is null)
            return;
        if (Writes.Primary is { } primary)
            state.Context.Locks.NoteOwnRollback(Snapshot.Start.Timestamp, primary);
        Taken.ReleaseAll();
    }

    private async Task<LockedPage> LockPageAsync(ReadRange range, int limit, CancellationToken cancellation)
    {
        var page = await TakeAsync(
                locks => locks.TakeAvailableAsync(NewSearch(), CheckLimits, cancellation),
                limit,
                cancellation
            )
            .ConfigureAwait(false);
        using (Lifetime.EnterIfOpen())
        {
            // A store that has lost one of this transaction's locks offers the key again.
            var added = page.Pairs.Where(pair => Writes.Find(pair.Key) is null).ToList();
            foreach (var pair in added)
                Writes.Lock(pair.Key, new AcquiredLock(pair.Value, Snapshot.Current.Timestamp));
            return page with { Pairs = added };
        }

        LockAvailableCall NewSearch() =>
            new(state.Context, Snapshot.Start.Timestamp, Snapshot.Current.Timestamp, Writes.Primary, range, limit);

        void CheckLimits(List<ByteString> requestKeys)
        {
            using (Lifetime.EnterIfOpen())
                Writes.FindUnlocked(requestKeys);
        }
    }

    private async Task<T> TakeAsync<T>(Func<PessimisticLocks, Task<T>> take, int keys, CancellationToken cancellation)
    {
        var context = state.Context;
        if (Taken is null)
        {
            var call = context.Start("starting a transaction", RetrySafety.Read, cancellation);
            var startTs = await Snapshot.Start.EnsureTimestampAsync(call).ConfigureAwait(false);
            using (Lifetime.EnterIfOpen())
                Taken = new PessimisticLocks(context, startTs, loadsValues: state.IsPessimistic, retry.NoteWaitFor);
        }

        try
        {
            return await context.Telemetry.ObserveAsync("txn.lock", () => take(Taken), keys).ConfigureAwait(false);
        }
        catch (TxnRetryableException e)
        {
            // A commit would now write only part of the transaction. The rollback also lets other transactions have the
            // locks.
            fail(e);
            throw;
        }
        catch (OperationCanceledException)
        {
            if (!cancellation.IsCancellationRequested)
                Lifetime.ThrowIfEnded();
            throw PessimisticLocks.Interrupted(cancellation);
        }
    }
}
