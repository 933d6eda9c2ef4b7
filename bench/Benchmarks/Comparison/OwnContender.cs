using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>Three nodes of this build.</summary>
internal sealed class OwnContender(ProcessCluster cluster, TikvClient client) : IContender, IWatchable
{
    /// <summary>The nodes are paused in etcd's turns, and the load must not change the number of regions.</summary>
    private static readonly string[] _settings =
    [
        "akka.cluster.failure-detector.acceptable-heartbeat-pause=1h",
        "akka.remote.transport-failure-detector.acceptable-heartbeat-pause=1h",
        "tikv.storage.journal.write-timeout=1h",
        "tikv.storage.data.write-timeout=1h",
        "tikv.region.split-qps=100000000",
    ];

    public IEnumerable<int> ProcessIds => cluster.Nodes.Select(n => n.ProcessId!.Value);

    public static async Task<OwnContender> StartAsync(string directory, CancellationToken cancellation)
    {
        var options = ProcessCluster.Options(directory, 3) with { Settings = _settings };
        var cluster = await ProcessCluster.StartAsync(options, _ => { }, cancellation);
        try
        {
            return new OwnContender(
                cluster,
                await cluster.ConnectAsync(new() { CallTimeout = TimeSpan.FromMinutes(2) }, cancellation)
            );
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    public async Task PrepareAsync(Work work, CancellationToken cancellation)
    {
        var boundaries = Enumerable
            .Range(1, work.Regions - 1)
            .Select(i => (TikvBytes)LoadGenerator.Key(work.Keys / work.Regions * i));
        if (work.Regions > 1)
            await client.Admin.Regions.SplitAsync([.. boundaries], KeyKind.Raw, cancellation);
        if (work.Request == Request.Transaction)
            await client.Admin.Regions.SplitAsync(["benchx"], KeyKind.Transactional, cancellation);
        if (work.Request == Request.Get)
            await RawPrefill.RunAsync(client.Raw, work.Load(TimeSpan.Zero), LoadGenerator.Key, null, cancellation);
    }

    public Task<LoadGenerator.Operation> OperationOfAsync(Request request, CancellationToken cancellation) =>
        Task.FromResult<LoadGenerator.Operation>(
            request switch
            {
                Request.Put => (key, value, c) => client.Raw.PutAsync(key, value, null, c),
                Request.Get => (key, _, c) => client.Raw.GetAsync(key, c),
                _ => new TxnWorkload(
                    client.Transactions,
                    writes: 2,
                    pessimistic: false,
                    increments: false,
                    apart: true
                ).RunAsync,
            }
        );

    public Task<LoadGenerator.Operation> WriterAsync(CancellationToken cancellation) =>
        Task.FromResult<LoadGenerator.Operation>(
            (key, value, c) => client.Transactions.RunAsync(transaction => transaction.PutAsync(key, value, c), null, c)
        );

    public Task WatchAsync(
        IReadOnlyList<KeyRange> ranges,
        bool isOrdered,
        Action begun,
        Action<ReadOnlyMemory<byte>> seen,
        CancellationToken cancellation
    ) =>
        Task.WhenAll(
            ranges.Select(async range =>
            {
                var marks = 0;
                await foreach (var update in client.WatchAsync(range, new() { Ordered = isOrdered }, cancellation))
                {
                    if (update.Kind == UpdateKind.Progress)
                    {
                        marks++;
                        if (marks == 1)
                            begun();
                    }
                    foreach (var change in update.Changes)
                        seen(change.Value.Memory);
                }
            })
        );

    public async ValueTask DisposeAsync()
    {
        await cluster.KillAsync();
        await client.DisposeAsync();
        await cluster.DisposeAsync();
    }
}
