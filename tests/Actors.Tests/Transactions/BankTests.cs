using System.Globalization;
using System.Text;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Actors.Tests.Transactions;

/// <summary>Uses the transactional client on a real cluster while regions split and leaders stop.</summary>
public sealed class BankTests
{
    private const int Accounts = 12;
    private const int Opening = 100;

    [Fact]
    public async Task Transfers_keep_the_total_balance_while_regions_split_and_leaders_change()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var tikv = await ActorClient.ConnectAsync(cluster.Endpoints);
        var client = tikv.Transactions;
        await client.RunAsync(async opening =>
        {
            for (var i = 0; i < Accounts; i++)
                await opening.PutAsync(Account(i), Balance(Opening));
        });

        var opened = (await client.SnapshotAsync()).Timestamp;
        using var end = new CancellationTokenSource();
        var transfers = 0;
        var audits = 0;
        var clients = Enumerable
            .Range(0, 8)
            .Select(i =>
                Task.Run(async () =>
                {
                    var random = new Random(i);
                    while (!end.IsCancellationRequested)
                    {
                        if (
                            random.Next(4) > 0
                            && await TryTransferAsync(client, random, isPessimistic: random.Next(2) == 0)
                        )
                            Interlocked.Increment(ref transfers);
                        Assert.Equal(Accounts * Opening, await SumAsync(await SnapshotAsync(client, random, opened)));
                        Interlocked.Increment(ref audits);
                    }
                })
            )
            .ToList();

        await ProgressAsync();
        foreach (var account in new[] { 4, 8 })
            await SplitAsync(cluster, account);
        await ProgressAsync();
        // Don't stop node 1: it runs PD, which issues the timestamps.
        var leader = (await cluster.LeaderOfAsync("a")).Node;
        var stopped = leader.Number == 1 ? cluster.Node(2) : leader;
        await stopped.StopAsync();
        await ProgressAsync();
        stopped.Start();
        await ProgressAsync();
        await end.CancelAsync();
        await Task.WhenAll(clients);
        await cluster.AllReplicasAreEqualAsync();

        async Task ProgressAsync()
        {
            var before = transfers;
            var audited = audits;
            await Eventually.TrueAsync(
                () =>
                    Task.FromResult(
                        clients.Exists(c => c.IsFaulted) || (transfers >= before + 20 && audits >= audited + 20)
                    ),
                "money moves"
            );
            if (clients.Find(c => c.IsFaulted) is { } failed)
                await failed;
        }
    }

    private static async Task SplitAsync(TestCluster cluster, int account)
    {
        var key = new TxnKeySpace(APIVersion.V2, KeyspaceId.Default).ToRequestKey(Account(account));
        var split = await cluster.Client.SendAsync<SplitRegionResponse>(() =>
            new SplitRegionRequest { SplitKeys = { key } }
        );
        Assert.Empty(split.Errors);
    }

    private static async Task<bool> TryTransferAsync(ITransactionClient client, Random random, bool isPessimistic)
    {
        var from = random.Next(Accounts);
        var to = random.Next(Accounts);
        if (from == to)
            return false;
        try
        {
            await client.RunAsync(
                async transfer =>
                {
                    if (isPessimistic)
                        await transfer.LockAsync([Account(from), Account(to)]);
                    var source = Parse(await transfer.GetAsync(Account(from)));
                    var target = Parse(await transfer.GetAsync(Account(to)));
                    await transfer.PutAsync(Account(from), Balance(source - 1));
                    await transfer.PutAsync(Account(to), Balance(target + 1));
                },
                new TransactionOptions { Pessimistic = isPessimistic }
            );
            return true;
        }
        catch (TikvException e)
            when (e
                    is TxnRetryableException
                        or UndeterminedException
                        or DeadlineExceededException
                        or LockTimeoutException
            )
        {
            // The transfer has either been committed as a whole or not at all. The sum is the same in both cases.
            return false;
        }
    }

    /// <summary>Opens a stale snapshot, or a current one that is read from leaders or other replicas.</summary>
    private static async Task<ISnapshot> SnapshotAsync(ITransactionClient client, Random random, ulong opened)
    {
        if (random.Next(3) == 0)
        {
            var stale = await client.StaleSnapshotAsync(TimeSpan.FromSeconds(random.Next(1, 4)));
            if (stale.Timestamp > opened)
                return stale;
        }
        return await client.SnapshotAsync(new SnapshotOptions { ReplicaRead = (ReplicaRead)random.Next(3) });
    }

    private static async Task<int> SumAsync(ISnapshot snapshot)
    {
        var sum = 0;
        await foreach (var (_, value) in snapshot.ScanAsync(Account(0), Account(99)))
            sum += Parse(value.ToArray());
        return sum;
    }

    private static byte[] Account(int number) => Encoding.ASCII.GetBytes($"account:{number:D2}");

    private static byte[] Balance(int amount) => Encoding.ASCII.GetBytes($"{amount}");

    private static int Parse(byte[]? balance) =>
        int.Parse(Encoding.ASCII.GetString(balance!), CultureInfo.InvariantCulture);
}
