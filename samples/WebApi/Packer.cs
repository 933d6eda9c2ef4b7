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
        var options = new TransactionOptions { Pessimistic = true };
        while (true)
        {
            try
            {
                if (await tikv.Transactions.RunAsync(RunNextJobAsync, options, stoppingToken))
                    continue;
            }
            catch (TikvException error)
            {
                log.LogWarning(error, "The queue is unavailable");
            }

            await Task.Delay(TimeSpan.FromSeconds(1), stoppingToken);
        }
    }

    private async Task<bool> RunNextJobAsync(ITransaction transaction)
    {
        var due = new KeyRange(_queue, _queue.Append(DateTimeOffset.UtcNow));
        if (await transaction.LockAvailableAsync(due) is not [var job])
            return false;
        var key = TupleKey.FromBytes(job.Key);
        var number = key.Get<long>(2);
        await transaction.DeleteAsync(key);
        var claimed = transaction.SetSavepoint();
        try
        {
            await PackAsync(transaction, number);
        }
        // A conflict or a shutdown ends the transaction, and doesn't count as a failure of the job.
        catch (Exception error) when (transaction.IsOpen)
        {
            transaction.RollBackTo(claimed);
            var failures = key.Get<int>(3) + 1;
            log.LogWarning(error, "Attempt {Attempt} to pack order {Number} has failed", failures, number);
            if (failures < MaxAttempts)
                await EnqueueAsync(transaction, number, failures);
            else
                await transaction.PutAsync(SetAside.Append(number), error.Message);
        }

        return true;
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
