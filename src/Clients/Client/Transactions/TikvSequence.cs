using TiKvActors.Client.Transactions;

namespace TiKvActors.Client;

/// <summary>
/// Issues the numbers 1, 2, 3 and so on, each at most once among all sequences with the same key. Numbers are not part
/// of the caller's transaction, so they don't make it conflict, and a rollback doesn't return them: there are gaps.
/// <para>
/// A sequence reserves blocks of numbers, the first of one number, and each further one twice as large. So keep the
/// object, and share it. Its numbers increase, but another process may issue a lower one later. Thread-safe.
/// </para>
/// </summary>
public sealed class TikvSequence
{
    private static readonly TransactionOptions _options = new() { Pessimistic = true };

    private readonly ITransactionClient _transactions;
    private readonly byte[] _key;
    private readonly int _maxBlockSize;

    /// <summary>Guards the fields below.</summary>
    private readonly Lock _gate = new();

    /// <summary>The callers that wait for the next reservation.</summary>
    private List<TaskCompletionSource<long>> _waiting = [];
    private bool _isReserving;

    /// <summary>The first of the <see cref="_left"/> numbers that are reserved, and not issued yet.</summary>
    private long _next;
    private int _left;
    private int _blockSize = 1;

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
                var first = await ReserveAsync(count).ConfigureAwait(false);
                Issue(first, count, batch);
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

    /// <returns>The first of the numbers.</returns>
    private Task<long> ReserveAsync(int count) =>
        _transactions.RunAsync(
            async transaction =>
            {
                var stored = await transaction.LockAsync(_key).ConfigureAwait(false);
                var before = CounterEncoding.Parse(_key, stored);
                await transaction.PutAsync(_key, CounterEncoding.Format(checked(before + count))).ConfigureAwait(false);
                return before + 1;
            },
            _options
        );

    /// <summary>Serves the callers of a reservation. What is left goes to those that have come since.</summary>
    private void Issue(long first, int count, List<TaskCompletionSource<long>> batch)
    {
        lock (_gate)
        {
            var later = Math.Min(count - batch.Count, _waiting.Count);
            _next = first;
            foreach (var waiter in batch.Concat(_waiting.Take(later)))
                waiter.SetResult(_next++);
            _waiting.RemoveRange(0, later);
            _left = count - batch.Count - later;
            _blockSize = (int)Math.Min(2L * _blockSize, _maxBlockSize);
        }
    }
}
