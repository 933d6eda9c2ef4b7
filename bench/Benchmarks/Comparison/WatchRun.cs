using System.Buffers.Binary;
using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>A cluster whose keys can be watched.</summary>
internal interface IWatchable : IAsyncDisposable
{
    /// <summary>Returns the operation that writes one watched key.</summary>
    Task<LoadGenerator.Operation> WriterAsync(CancellationToken cancellation);

    /// <summary>Watches ranges until it is cancelled.</summary>
    /// <param name="begun">Called once for each range.</param>
    /// <param name="seen">Gets each new value, on any thread.</param>
    Task WatchAsync(
        IReadOnlyList<KeyRange> ranges,
        bool isOrdered,
        Action begun,
        Action<ReadOnlyMemory<byte>> seen,
        CancellationToken cancellation
    );
}

/// <summary>
/// Measures how soon watchers see writes, and what they cost the writers. All statistics are medians of the rounds.
/// </summary>
internal sealed class WatchRun(IWatchable cluster, int rounds, TimeSpan turn, CancellationToken cancellation)
{
    private const int Keys = 10_000;
    private const int SteadyRate = 200;

    /// <summary>Returns what was measured, and its result.</summary>
    public async Task<List<(string What, string Result)>> RunAsync(TimeSpan warmup)
    {
        KeyRange[] all = [KeyRange.Prefix(LoadGenerator.FirstKey)];
        KeyRange[] each = [.. Enumerable.Range(0, Keys).Select(key => KeyRange.Key(LoadGenerator.Key(key)))];
        await MeasureAsync(all, isOrdered: false, rate: null, warmup);
        var shares = new List<(double Alone, double Watched)>();
        while (shares.Count < rounds)
            shares.Add(
                (
                    (await MeasureAsync([], false, null, turn)).PerSecond,
                    (await MeasureAsync(all, false, null, turn)).PerSecond
                )
            );
        return
        [
            ("writes of 64 clients, no watcher", FormattableString.Invariant($"{Median(shares, s => s.Alone):N0} /s")),
            (
                "one watcher of all keys costs them",
                FormattableString.Invariant($"{Median(shares, s => 1 - (s.Watched / s.Alone)):P0}")
            ),
            ($"delay at {SteadyRate} writes/s: median, p99", await DelayAsync(all, isOrdered: false)),
            ("the same, ordered", await DelayAsync(all, isOrdered: true)),
            ("the same, 10,000 watchers of one key each", await DelayAsync(each, isOrdered: false)),
        ];
    }

    private async Task<string> DelayAsync(KeyRange[] ranges, bool isOrdered)
    {
        var delays = new List<LatencyHistogram>();
        while (delays.Count < rounds)
            delays.Add((await MeasureAsync(ranges, isOrdered, SteadyRate, turn)).Delays);
        return FormattableString.Invariant($"{Percentile(0.5):0.0} ms, {Percentile(0.99):0.0} ms");

        double Percentile(double share) => Median(delays, delay => delay.Percentile(share).TotalMilliseconds);
    }

    /// <returns>The writes per second, and the times from the start of each write until a watcher had it.</returns>
    private async Task<(double PerSecond, LatencyHistogram Delays)> MeasureAsync(
        KeyRange[] ranges,
        bool isOrdered,
        int? rate,
        TimeSpan time
    )
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var delays = new LatencyHistogram();
        var begun = 0;
        var write = await cluster.WriterAsync(cancellation);
        var watching = cluster.WatchAsync(
            ranges,
            isOrdered,
            () => Interlocked.Increment(ref begun),
            value => delays.Record(Stopwatch.GetElapsedTime(BinaryPrimitives.ReadInt64LittleEndian(value.Span))),
            stop.Token
        );
        try
        {
            await WaitAsync(() => begun == ranges.Length, "begun");
            var load = new LoadOptions
            {
                Workload = "",
                Clients = 64,
                Keys = Keys,
                ValueBytes = 100,
                Warmup = default,
                Duration = time,
                Rate = rate,
            };
            var result = await LoadGenerator.RunAsync(load, LoadGenerator.Only(WriteAsync), null, cancellation);
            await WaitAsync(() => ranges.Length == 0 || delays.Count == result.Done, "seen exactly what was written");
            return (result.PerSecond, delays);
        }
        finally
        {
            await stop.CancelAsync();
            await watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        Task WriteAsync(byte[] key, byte[] value, CancellationToken token)
        {
            BinaryPrimitives.WriteInt64LittleEndian(value, Stopwatch.GetTimestamp());
            return write(key, value, token);
        }

        async Task WaitAsync(Func<bool> condition, string what)
        {
            for (
                var waited = Stopwatch.StartNew();
                !condition();
                await await Task.WhenAny(watching, Task.Delay(20, cancellation))
            )
            {
                if (waited.Elapsed > TimeSpan.FromMinutes(1))
                    throw new CommandException(ExitCode.Failed, $"the watchers have not {what} within a minute");
            }
        }
    }

    private static double Median<T>(List<T> items, Func<T, double> figure) =>
        items.Select(figure).Order().ElementAt(items.Count / 2);
}
