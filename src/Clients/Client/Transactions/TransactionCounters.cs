using Google.Protobuf;

namespace TiKvActors.Client.Transactions;

/// <summary>Adds to counters in one transaction, always to the same shard of each. Thread-safe.</summary>
internal sealed class TransactionCounters(TransactionState state, CallQueue calls, TransactionLocks locks)
{
    private readonly TxnContext _context = state.Context;
    private readonly Dictionary<ByteString, int> _shards = [];

    public async Task AddAsync(TikvBytes counter, long amount, CancellationToken cancellation)
    {
        var name = ByteString.CopyFrom(counter.Span);
        var key = CounterEncoding.KeyOfShard(counter, ShardOf(name));
        var requestKey = _context.RequestKey(key);
        bool needsRead;
        using (state.Lifetime.EnterIfOpen())
            needsRead = !state.IsPessimistic && state.Writes.Find(requestKey) is not { IsKnown: true };

        // The read doesn't wait for earlier calls, so that additions to several counters share a round trip.
        var reading = needsRead ? state.Snapshot.Current.GetAsync(key, cancellation) : Task.FromResult<byte[]?>(null);
        try
        {
            calls.KeepOrder();
            using var head = await calls.EnterAsync(cancellation).ConfigureAwait(false);
            if (state.IsPessimistic)
                await LockShardAsync(name, requestKey, cancellation).ConfigureAwait(false);
            var value = await reading.ConfigureAwait(false);
            using (state.Lifetime.EnterIfOpen())
            {
                if (state.Writes.Find(requestKey) is { IsKnown: true } own)
                    value = own.KnownValue?.ToByteArray();
                var sum = checked(CounterEncoding.Parse(key, value) + amount);
                state.Writes.Put(requestKey, ByteString.CopyFromUtf8(CounterEncoding.Format(sum)));
            }
        }
        finally
        {
            await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Returns the shards to the client, after the transaction's last call.</summary>
    public void Release(LostConflict? conflict)
    {
        var lostKey = conflict is null ? null : _context.Keys.ToUserKey(conflict.Key).ToArray();
        foreach (var (counter, shard) in _shards)
        {
            if (lostKey is not null && lostKey.SequenceEqual(CounterEncoding.KeyOfShard(counter.Memory, shard)))
                _context.CounterShards.NoteCollision(counter);
            _context.CounterShards.Release(counter, shard);
        }
    }

    private int ShardOf(ByteString counter)
    {
        using (state.Lifetime.EnterIfOpen())
        {
            if (!_shards.ContainsKey(counter))
                _shards.Add(counter, _context.CounterShards.Take(counter));
            return _shards[counter];
        }
    }

    /// <summary>A pessimistic transaction waits instead of conflicting, and then finds a newer commit.</summary>
    private async Task LockShardAsync(ByteString counter, ByteString requestKey, CancellationToken cancellation)
    {
        var hasCollided = true;
        try
        {
            var taken = await locks
                .LockAsync([requestKey], LockPurpose.Add, wait: null, cancellation)
                .ConfigureAwait(false);
            hasCollided = taken is [var only] && only.ForUpdateTs > state.Snapshot.NewestTimestamp;
        }
        finally
        {
            if (hasCollided)
                _context.CounterShards.NoteCollision(counter);
        }
    }
}
