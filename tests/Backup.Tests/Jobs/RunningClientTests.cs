using TiKvActors.Client;
using TiKvActors.Client.Locks;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Tests that the clients that keep running notice a flashback.</summary>
[Collection<SharedPlayground>]
public sealed class RunningClientTests(SharedPlayground cluster)
{
    [Fact]
    public async Task Flashback_ends_the_blocks_of_sequences_the_locks_and_the_cached_definitions()
    {
        var (_, client) = await cluster.CreateKeyspaceAsync();
        var transactions = client.Transactions;
        var users = new TikvTable<User, long>("user", user => user.Id);
        var byName = users.Index("name", user => user.Name);
        var running = new TikvSequence(transactions, "last-user");
        await InsertAsync(running, 3);
        var past = await client.Admin.GetTimestampAsync();
        await users.DropIndexAsync(transactions, "name");
        await using var held = await new TikvLockProvider(client).CreateLock("mutex").AcquireAsync();
        await InsertAsync(running, 40);

        await client.Backups.FlashbackAsync(default, default, past);

        await InsertAsync(running, 5);
        await InsertAsync(new TikvSequence(transactions, "last-user"), 70);
        await InsertAsync(running, 70);
        Assert.Equal(148, await users.CountAsync(transactions));
        Assert.Equal(148, await byName.CountAsync(transactions));
        await Eventually.TrueAsync(() => !held.IsHeld, "the lock is lost");

        async Task InsertAsync(TikvSequence ids, int count)
        {
            for (var i = 0; i < count; i++)
            {
                var user = new User(await ids.NextAsync(), "Ada");
                await transactions.RunAsync(transaction => users.InsertAsync(transaction, user));
            }
        }
    }

    [Fact]
    public async Task Diagnose_says_how_to_finish_an_interrupted_flashback()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var past = $"{await client.Admin.GetTimestampAsync()}";
        await client.Transactions.RunAsync(transaction => transaction.PutAsync("k", "mistake"));
        using var interruption = new CancellationTokenSource();
        var flashback = client.Backups.FlashbackAsync(default, default, ulong.Parse(past), interruption.Token);
        var error = await Eventually.NotNullAsync(
            async () => await Record.ExceptionAsync(() => client.Transactions.GetAsync("k")),
            "the keys are fenced"
        );
        await interruption.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => flashback);

        Assert.Contains("tkv ctl diagnose", error.Message);
        var diagnosis = await Programs.TryTkvAsync("ctl", "diagnose", "--endpoint", cluster.Endpoint);
        Assert.Contains(past, diagnosis.Output);
        await cluster.RunAsync(0, "ctl", "flashback", "--all", "--to", past, "--keyspace", name);
        Assert.Null(await client.Transactions.GetAsync("k"));
    }

    private sealed record User(long Id, string Name);
}
