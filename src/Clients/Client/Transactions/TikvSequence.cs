using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>
/// Issues the numbers 1, 2, 3 and so on, each at most once among all sequences with the same key. Numbers are not part
/// of the caller's transaction, so they don't make it conflict, and a rollback doesn't return them: there are gaps.
/// <para>
/// A sequence reserves blocks of numbers, which grow with the demand. So keep the object, and share it. Its numbers
/// increase, but another process may issue a lower one later. A flashback reverts the sequence with the data, so only
/// numbers from the reverted time can be issued again. Thread-safe.
/// </para>
/// </summary>
public sealed class TikvSequence
{
    /// <summary>The rest of an older block is dropped, because a flashback may have undone its reservation.</summary>
    internal static readonly TimeSpan MaxBlockAge = TimeSpan.FromSeconds(3);

    private static readonly TransactionOptions _options = TransactionOptions.Internal with { Pessimistic = true };

    private readonly ITransactionClient _transactions;
    private readonly byte[] _key;
    private readonly int _maxBlockSize;
    private readonly TimeProvider _time;

    /// <summary>Guards the fields below.</summary>
    private readonly Lock _gate = new();

    /// <summary>The callers that wait for the next reservation.</summary>
    private List<TaskCompletionSource<long>> _waiting = [];
    private bool _isReserving;

    /// <summary>The first of the <see cref="_left"/> numbers that are reserved, and not issued yet.</summary>
    private long _next;
    private int _left;
    private int _blockSize = 1;
    private Block? _block;

    /// <summary>Creates a sequence, without asking the cluster.</summary>
    /// <param name="key">
    /// The transactional key that stores the highest reserved number, in decimal digits. Keep it out of the ranges that
    /// serializable transactions scan: each reservation would make them conflict.
    /// </param>
    /// <param name="maxBlockSize">
    /// The most numbers to reserve ahead. With 1, numbers increase over all processes: a call returns a higher number
    /// than any call that had ended before it began. Calls then wait for a commit, which concurrent ones share.
    /// </param>
    public TikvSequence(ITransactionClient transactions, TikvBytes key, int maxBlockSize = 1024)
    {
        ArgumentNullException.ThrowIfNull(transactions);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(maxBlockSize);
        _transactions = transactions;
        _key = key.ToArray();
        _maxBlockSize = maxBlockSize;
        _time = (transactions as IClientReader)?.Context.Time ?? TimeProvider.System;
    }

    /// <summary>Returns the next number. After any error, the call may be retried.</summary>
    /// <exception cref="InvalidRequestException">
    /// The key is empty or too long, or its value is not a number.
    /// </exception>
    /// <exception cref="TikvException">No block could be reserved.</exception>
    public Task<long> NextAsync(CancellationToken cancellationToken = default)
    {
        TaskCompletionSource<long> waiter;
        bool isFirst;
        lock (_gate)
        {
            DropBlockIfOld();
            if (_left > 0)
            {
                _left--;
                return Task.FromResult(_next++);
            }

            waiter = new TaskCompletionSource<long>(TaskCreationOptions.RunContinuationsAsynchronously);
            _waiting.Add(waiter);
            isFirst = !_isReserving;
            _isReserving = true;
        }

        if (isFirst)
            _ = ServeAsync();
        return waiter.Task.WaitAsync(cancellationToken);
    }

    /// <summary>
    /// Reserves numbers as long as callers wait. An exception goes to the callers of its reservation.
    /// </summary>
    private async Task ServeAsync()
    {
        while (TakeWaiting() is { } batch)
        {
            var count = Math.Max(batch.Count, _blockSize);
            try
            {
                Issue(await ReserveAsync(count).ConfigureAwait(false), batch);
            }
            catch (Exception e)
            {
                batch.ForEach(waiter => waiter.SetException(e));
            }
        }
    }

    private List<TaskCompletionSource<long>>? TakeWaiting()
    {
        lock (_gate)
        {
            _isReserving = _waiting.Count > 0;
            if (!_isReserving)
                return null;
            var batch = _waiting;
            _waiting = [];
            return batch;
        }
    }

    private Task<Block> ReserveAsync(int count) =>
        _transactions.RunAsync(
            async transaction =>
            {
                var requestedAt = LeaseClockReading.Read(_time);
                var stored = await transaction.LockAsync(_key).ConfigureAwait(false);
                var before = Math.Max(CounterEncoding.Parse(_key, stored), _block?.Last ?? long.MinValue);
                await transaction.PutAsync(_key, CounterEncoding.Format(checked(before + count))).ConfigureAwait(false);
                return new Block(before + 1, count, requestedAt);
            },
            _options
        );

    /// <summary>Serves the callers of a reservation. What is left goes to those that have come since.</summary>
    private void Issue(Block block, List<TaskCompletionSource<long>> batch)
    {
        lock (_gate)
        {
            _block = block;
            _next = block.First;
            batch.ForEach(waiter => waiter.SetResult(_next++));
            _left = block.Count - batch.Count;
            _blockSize = (int)Math.Min(2L * _blockSize, _maxBlockSize);
            DropBlockIfOld();
            var later = Math.Min(_left, _waiting.Count);
            foreach (var waiter in _waiting.Take(later))
                waiter.SetResult(_next++);
            _waiting.RemoveRange(0, later);
            _left -= later;
        }
    }

    /// <summary>Also limits the next block to what this one has issued, so that a quiet sequence has no gaps.</summary>
    private void DropBlockIfOld()
    {
        if (_block is null || LeaseClockReading.Read(_time).Since(_block.RequestedAt) < MaxBlockAge)
            return;
        _left = 0;
        _blockSize = (int)Math.Min(_next - _block.First, _maxBlockSize);
    }

    private sealed record Block(long First, int Count, LeaseClockReading RequestedAt)
    {
        public long Last => First + (Count - 1);
    }
}
