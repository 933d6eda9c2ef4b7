using OpenTelemetry;
using TiKvActors.Client;

/// <summary>
/// Packs the orders in the queue. Each instance of the service has a packer, and each gets different orders. An order
/// that fails is retried later, and finally set aside.
/// </summary>
class Packer(ITikvClient tikv, ILogger<Packer> log) : BackgroundService
{
    public static readonly TupleKey Packed = new("packed");
    public static readonly TupleKey SetAside = new("set-aside");

    private const int MaxAttempts = 3;

    private static readonly TupleKey _queue = new("to-pack");
    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };

    /// <summary>Adds a job. The queue is sorted by the time at which its jobs are due.</summary>
    public static Task EnqueueAsync(ITransaction transaction, long number, int failures = 0)
    {
        var due = DateTimeOffset.UtcNow.AddSeconds(failures * failures);
        return transaction.PutAsync(_queue.Append(due, number, failures), "");
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // The traces of polling would drown those of the requests.
        using var untraced = SuppressInstrumentationScope.Begin();
        while (true)
        {
            try
            {
                if (await RunNextJobAsync(stoppingToken))
                    continue;
            }
            catch (TikvException error)
            {
                log.LogWarning(error, "The queue is unavailable");
            }

            await Task.Delay(TimeSpan.FromSeconds(1), stoppingToken);
        }
    }

    /// <returns>False if no job is due.</returns>
    private async Task<bool> RunNextJobAsync(CancellationToken stoppingToken)
    {
        IReadOnlyList<Pair> claimed = [];
        try
        {
            await tikv.Transactions.RunAsync(ClaimAndPackAsync, _pessimistic, stoppingToken);
        }
        catch (Exception error) when (claimed is [var job] && !stoppingToken.IsCancellationRequested)
        {
            var key = TupleKey.FromBytes(job.Key);
            log.LogWarning(error, "Packing order {Number} has failed", key.Get<long>(2));
            await tikv.Transactions.RunAsync(retry => PostponeAsync(retry, key, error), _pessimistic, stoppingToken);
        }

        return claimed.Count > 0;

        async Task ClaimAndPackAsync(ITransaction transaction)
        {
            var due = new KeyRange(_queue, _queue.Append(DateTimeOffset.UtcNow));
            claimed = await transaction.LockAvailableAsync(due, limit: 1, stoppingToken);
            if (claimed is not [var job])
                return;
            await transaction.DeleteAsync(job.Key, stoppingToken);
            await PackAsync(transaction, TupleKey.FromBytes(job.Key).Get<long>(2));
        }
    }

    private static async Task PostponeAsync(ITransaction transaction, TupleKey job, Exception error)
    {
        // The job may have been completed or postponed meanwhile.
        if (await transaction.LockAsync(job) is null)
            return;
        await transaction.DeleteAsync(job);
        var number = job.Get<long>(2);
        var failures = job.Get<int>(3) + 1;
        if (failures < MaxAttempts)
            await EnqueueAsync(transaction, number, failures);
        else
            await transaction.PutAsync(SetAside.Append(number), error.Message);
    }

    private static async Task PackAsync(ITransaction transaction, long number)
    {
        var order = await transaction.LockObjectAsync<Order>(Order.Key(number));
        await transaction.PutObjectAsync(Order.Key(number), order! with { IsPacked = true });
        await transaction.AddToCounterAsync(Packed);
        // Stands in for a step that can fail, such as a call to the carrier.
        if (order.Item == "piano")
            throw new InvalidOperationException("a piano fits in no parcel");
    }
}
