using TiKvActors.Client;
using TiKvActors.Client.Queues;

namespace TiKvActors.Backup.Tests.Jobs;

[Collection<SharedPlayground>]
public sealed class FlashbackQueueTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Flashback_pauses_only_the_queues_to_which_it_may_return_jobs()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var transactions = client.Transactions;
        var tomorrow = new JobOptions { Id = "job", Delay = TimeSpan.FromDays(1) };
        await EnqueueAsync(client, "cancelled", tomorrow);
        await EnqueueAsync(client, "due");
        await EnqueueAsync(client, "finished");
        await EnqueueAsync(client, "idle", tomorrow);
        await EnqueueAsync(client, "paused", tomorrow);
        await Queue("empty").ResumeAsync(transactions);
        var hourly = new RecurringJob<string>(Queue("recurring"), "job", "@hourly", TimeZoneInfo.Utc, "job");
        await hourly.ServeAsync(transactions, DateTimeOffset.UtcNow, default);
        var before = await client.Admin.GetTimestampAsync();
        await transactions.RunAsync(transaction => Queue("cancelled").CancelAsync(transaction, "job"));
        await FinishAsync(client, "finished");
        await EnqueueAsync(client, "empty");
        await EnqueueAsync(client, "new");
        await Queue("paused").PauseAsync(transactions);

        var (_, messages) = await cluster.RunAsync(
            0,
            "ctl",
            "flashback",
            "--all",
            $"--to={before}",
            "--keyspace",
            name
        );

        Assert.Equal(
            [
                "cancelled 1 paused",
                "due 1 paused",
                "empty 0",
                "finished 1 paused",
                "idle 1",
                "paused 1 paused",
                "recurring 0 paused",
            ],
            await DescribeAsync(client)
        );
        Assert.Matches($": cancelled, due, finished, recurring\\. .*tkv queue resume NAME --keyspace {name}", messages);
        await Queue("finished").ResumeAsync(transactions);
        await FinishAsync(client, "finished");
    }

    [Fact]
    public async Task Queue_is_paused_before_its_range_closes_and_stays_so_when_the_flashback_is_repeated()
    {
        var (_, client) = await cluster.CreateKeyspaceAsync();
        await EnqueueAsync(client, "mail");
        await CommitAsync(client, ("k", "v"));
        var before = await client.Admin.GetTimestampAsync();
        await FinishAsync(client, "mail");
        using var stop = new CancellationTokenSource();

        var flashback = client.Backups.FlashbackAsync("", "", before, stop.Token);
        await Eventually.TrueAsync(
            async () => await Record.ExceptionAsync(() => client.Transactions.GetAsync("k")) is ServerErrorException,
            "the range closes"
        );
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => flashback);

        Assert.NotNull(await client.Transactions.GetAsync(new TupleKey("table:queue:mail", "paused")));
        await client.Backups.FlashbackAsync("", "", before);
        Assert.Equal(["mail 1 paused"], await DescribeAsync(client));
    }

    private static TikvQueue<string> Queue(string name) => new(name);

    private static Task EnqueueAsync(TikvClient client, string queue, JobOptions? options = null) =>
        client.Transactions.RunAsync(transaction => Queue(queue).EnqueueAsync(transaction, "job", options));

    private static async Task FinishAsync(TikvClient client, string queue) =>
        Assert.Equal(1, await Queue(queue).RunAllAsync(client.Transactions, new Handler()));

    private static async Task<IEnumerable<string>> DescribeAsync(TikvClient client) =>
        (await QueueSummary.ListAsync(client.Transactions, default)).Select(queue =>
            $"{queue.Name} {queue.Status!.Backlog + queue.Status.Scheduled}{(queue.Status.IsPaused ? " paused" : "")}"
        );

    private sealed class Handler : IJobHandler<string>
    {
        public Task HandleAsync(TikvJob<string> job, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
