using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;
using static System.FormattableString;

namespace TiKvActors.Stress.Soak;

/// <summary>
/// A steady mix of transactions, keys that expire, watches that come and go, and an open console. The live data keeps
/// its size. The cluster has no faults, so any error ends the load.
/// </summary>
internal sealed class SoakLoad(ProcessCluster cluster, TikvClient client, HttpClient console)
{
    private const int Accounts = 10_000;
    private const int AccountBytes = 256;
    private const int SessionBytes = 1024;

    private static readonly TimeSpan _sessionTtl = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan _watchTime = TimeSpan.FromSeconds(2);

    private static readonly string[] _pages = ["", "stores", "regions", "heat", "transactions", "events", "backups"];

    private static readonly WatchOptions[] _watches = [new(), new() { Ordered = true }, new() { Raw = true }];

    private readonly Lock _latenciesLock = new();
    private LatencyHistogram _latencies = new();

    /// <summary>Starts the parts of the load. Each runs until it is cancelled, or one of its calls fails.</summary>
    public IEnumerable<Task> Start(CancellationToken cancellation) =>
        [
            RepeatAsync(TimeSpan.FromMilliseconds(40), TransactAsync, cancellation),
            RepeatAsync(TimeSpan.FromMilliseconds(40), PutSessionAsync, cancellation),
            RepeatAsync(_watchTime, WatchAsync, cancellation),
            RepeatAsync(_watchTime * 2, WatchWithNewClientAsync, cancellation),
            RepeatAsync(TimeSpan.FromSeconds(2), RefreshConsoleAsync, cancellation),
        ];

    /// <summary>Returns the 99th percentile of the transactions since the last call. Thread-safe.</summary>
    public TimeSpan TakeP99()
    {
        lock (_latenciesLock)
        {
            var p99 = _latencies.Percentile(0.99);
            _latencies = new();
            return p99;
        }
    }

    /// <summary>Returns a page of a node's management port.</summary>
    /// <exception cref="CommandException">The node does not respond, or responds with an error.</exception>
    public async Task<string> GetPageAsync(Uri page, CancellationToken cancellation)
    {
        try
        {
            return await console.GetStringAsync(page, cancellation);
        }
        catch (HttpRequestException e)
        {
            throw new CommandException(ExitCode.Failed, $"GET {page} failed: {e.Message}");
        }
    }

    private static async Task RepeatAsync(
        TimeSpan interval,
        Func<int, CancellationToken, Task> step,
        CancellationToken cancellation
    )
    {
        using var timer = new PeriodicTimer(interval);
        for (var round = 0; await timer.WaitForNextTickAsync(cancellation); round++)
            await step(round, cancellation);
    }

    private static string AnyAccount() => Invariant($"account:{Random.Shared.Next(Accounts):D5}");

    private static byte[] RandomBytes(int length)
    {
        var bytes = new byte[length];
        Random.Shared.NextBytes(bytes);
        return bytes;
    }

    private static async Task WatchAsync(TikvClient watcher, int round, CancellationToken cancellation)
    {
        var options = _watches[round % _watches.Length];
        var range = KeyRange.Prefix(options.Raw ? "session:" : "account:");
        var watch = Stopwatch.StartNew();
        await foreach (var _ in watcher.WatchAsync(range, options, cancellation))
        {
            if (watch.Elapsed > _watchTime)
                return;
        }
    }

    private async Task TransactAsync(int round, CancellationToken cancellation)
    {
        var start = Stopwatch.GetTimestamp();
        await client.Transactions.RunAsync(
            async transaction =>
            {
                foreach (var account in new[] { AnyAccount(), AnyAccount() })
                {
                    await transaction.GetAsync(account, cancellation);
                    await transaction.PutAsync(account, RandomBytes(AccountBytes), cancellation);
                }
            },
            cancellationToken: cancellation
        );
        lock (_latenciesLock)
            _latencies.Record(Stopwatch.GetElapsedTime(start));
    }

    /// <summary>Writes a key that is never read or written again, so that only its expiry removes it.</summary>
    private Task PutSessionAsync(int round, CancellationToken cancellation) =>
        client.Raw.PutAsync($"session:{Guid.NewGuid()}", RandomBytes(SessionBytes), _sessionTtl, cancellation);

    private Task WatchAsync(int round, CancellationToken cancellation) => WatchAsync(client, round, cancellation);

    private async Task WatchWithNewClientAsync(int round, CancellationToken cancellation)
    {
        await using var visitor = await cluster.ConnectAsync(new TikvClientOptions(), cancellation);
        await WatchAsync(visitor, round, cancellation);
    }

    private Task RefreshConsoleAsync(int round, CancellationToken cancellation) =>
        GetPageAsync(new Uri(console.BaseAddress!, _pages[round % _pages.Length]), cancellation);
}
