using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands;

/// <summary>
/// The commands <c>tkv bench put|get|txn|scan|tso</c>, which run many clients in a closed loop and measure what that costs the servers.
/// </summary>
internal static partial class BenchCommand
{
    private const string Timestamps = "tso";
    private const string Scans = "scan";

    private static readonly CommonOptions _common = new();

    private static readonly Option<int> _clients =
        Numbers.Option("--clients", "Number of concurrent clients, each with one operation at a time", 64, 1, 100_000);
    private static readonly Option<int> _seconds = Numbers.Option("--seconds", "Duration of the measurement in seconds", 10, 1, 86_400);
    private static readonly Option<int> _warmup =
        Numbers.Option("--warmup", "Duration of the warm-up before the measurement, in seconds", 3, 0, 3_600);
    private static readonly Option<int> _keyCount = Numbers.Option("--keys", "Number of distinct keys", 100_000, 1, int.MaxValue);
    private static readonly Option<int> _batch =
        Numbers.Option("--batch", "Number of timestamps that a client requests in one call", 1, 1, (int)TimestampLayout.LogicalCount);
    private static readonly Option<int> _valueBytes =
        Numbers.Option("--value-size", "Size of each value in bytes", 100, 0, 8 * 1024 * 1024 - 64);
    private static readonly Option<bool> _zipf =
        new("--zipf") { Description = "Make the first keys a hot spot: choose keys by Zipf's law instead of uniformly" };

    public static Command Create()
    {
        var put = new Command(
            "put", "Store random values under random keys\n\nExample: ./tkv bench put --clients 256 --seconds 30");
        put.SetAction((parsed, cancellation) => Run(parsed, cancellation, "put", prefill: null,
            (client, _, _) => (key, value, c) => client.PutAsync(key, value, null, c)));
        var get = new Command(
            "get", "Read random keys, after storing all of them\n\nExample: ./tkv bench get --clients 64 --seconds 30");
        get.SetAction((parsed, cancellation) => parsed.GetValue(_snapshot)
            ? GetFromSnapshot(parsed, cancellation)
            : Run(parsed, cancellation, "get", PrefillAsync,
                (client, _, _) => (key, _, c) => client.GetAsync(key, c)));
        get.Add(_snapshot);
        var tso = new Command(Timestamps, "Request timestamps from PD\n\nExample: ./tkv bench tso --clients 64 --seconds 30");
        tso.SetAction((parsed, cancellation) => Run(parsed, cancellation, Timestamps, prefill: null,
            (_, admin, batch) => (_, _, c) => admin.GetTimestampsAsync(batch, c)));
        tso.Add(_batch);
        var (txn, scan) = (Txn(), Scan());
        foreach (var load in new[] { put, get, tso, txn, scan })
        {
            foreach (var option in new Option[] { _clients, _seconds, _warmup })
                load.Add(option);
            _common.AddTo(load);
        }

        foreach (var load in new[] { put, get, txn, scan })
            foreach (var option in new Option[] { _keyCount, _valueBytes })
                load.Add(option);
        foreach (var load in new[] { put, get, txn })
            load.Add(_zipf);
        return new Command("bench", "Measure a cluster under load\n\nExample: ./tkv bench put --clients 256")
        {
            put,
            get,
            tso,
            txn,
            scan,
            ScriptCommand.Create("bench check", "Check that a cluster stays consistent and loses no data under faults"),
            ScriptCommand.Create("bench stops", "Measure how long clients wait when a node stops, or when a region changes"),
            ScriptCommand.Create("bench regions", "Measure how a cluster copes with many regions"),
        };
    }

    /// <param name="prefill">Stores the keys that the load reads, and reports how many it has stored so far.</param>
    /// <param name="after">Completes the result after the load.</param>
    private static Task<int> Run(
        ParseResult parsed, CancellationToken cancellation, string workload,
        Func<IRawClient, LoadOptions, Action<int>, CancellationToken, Task>? prefill,
        Func<IRawClient, AdminApi, int, LoadGenerator.Operation> operation, Func<LoadResult, Task>? after = null) =>
        _common.WithTikv(parsed, cancellation, async (tikv, output) =>
        {
            var (client, admin) = (tikv.Raw, tikv.Admin);
            var options = new LoadOptions
            {
                Workload = workload,
                Clients = parsed.GetValue(_clients),
                Duration = TimeSpan.FromSeconds(parsed.GetValue(_seconds)),
                Warmup = TimeSpan.FromSeconds(parsed.GetValue(_warmup)),
                // A load that takes timestamps has no keys and no values.
                Keys = workload == Timestamps ? 0 : parsed.GetValue(_keyCount),
                ValueBytes = workload == Timestamps ? 0 : parsed.GetValue(_valueBytes),
                IsZipfian = parsed.GetValue(_zipf),
                Batch = workload switch
                {
                    Timestamps => parsed.GetValue(_batch),
                    Scans => parsed.GetValue(_keyCount),
                    _ => 1,
                },
            };
            if (prefill is not null)
            {
                var line = new ProgressLine(parsed.InvocationConfiguration.Error, "prefill", null, !Console.IsErrorRedirected);
                await prefill(client, options, stored => line.Report(stored, (long)stored * options.ValueBytes), cancellation);
                line.Done();
            }

            var before = await ServerCost.ReadAsync(admin, cancellation);
            var progress = new ProgressLine(parsed.InvocationConfiguration.Error, workload, null, !Console.IsErrorRedirected);
            var result = await LoadGenerator.RunAsync(
                options, operation(client, admin, options.Batch),
                (_, finished) => progress.Report(finished * options.Batch, finished * options.Batch * options.ValueBytes), cancellation);
            progress.Done();
            var cost = (await ServerCost.ReadAsync(admin, cancellation)).Since(before);
            if (after is not null)
                await after(result);
            BenchReport.Print(output, result, cost);
            return result is { Latencies.Count: > 0, Increments: null or { IsRight: true } } ? ExitCode.Done : ExitCode.Failed;
        });

    private static async Task PrefillAsync(IRawClient client, LoadOptions options, Action<int> progress, CancellationToken cancellation)
    {
        const int Batch = 512;
        var random = new Random(0);
        for (var first = 0; first < options.Keys; first += Batch)
        {
            var pairs = Enumerable.Range(first, Math.Min(Batch, options.Keys - first)).Select(i =>
            {
                var value = new byte[options.ValueBytes];
                random.NextBytes(value);
                return new RawKeyValue(LoadGenerator.Key(i), value);
            });
            await client.BatchPutAsync([.. pairs], null, cancellation);
            progress(first + Batch);
        }
    }
}
