using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Bench;

/// <summary>
/// The commands <c>tkv bench put|get|txn|scan|tso|ycsb</c>, which run many clients and measure what that costs the
/// servers.
/// </summary>
internal static partial class BenchCommand
{
    private const int MaxValueBytes = (8 << 20) - 64;

    private static readonly CommonOptions _common = new();

    private static readonly Option<int> _clients = NumberOptions.Option(
        "--clients",
        "Number of concurrent clients, each with one operation at a time",
        64,
        1,
        100_000
    );
    private static readonly Option<int> _seconds = NumberOptions.Option(
        "--seconds",
        "Duration of the measurement in seconds",
        10,
        1,
        86_400
    );
    private static readonly Option<int> _warmup = NumberOptions.Option(
        "--warmup",
        "Duration of the warm-up before the measurement, in seconds",
        3,
        0,
        3_600
    );
    private static readonly Option<int> _keyCount = NumberOptions.Option(
        "--keys",
        "Number of distinct keys",
        100_000,
        1,
        int.MaxValue
    );
    private static readonly Option<int> _batch = NumberOptions.Option(
        "--batch",
        "Number of timestamps that a client requests in one call",
        1,
        1,
        (int)TimestampLayout.LogicalCount
    );
    private static readonly Option<int> _valueBytes = NumberOptions.Option(
        "--value-size",
        "Size of each value in bytes",
        100,
        0,
        MaxValueBytes
    );
    private static readonly Option<bool> _zipf = new("--zipf")
    {
        Description = "Make the first keys a hot spot: choose keys by Zipf's law instead of uniformly",
    };

    private static readonly Option<int> _recordBytes = NumberOptions.Option(
        "--value-size",
        "Size of each record in bytes",
        YcsbWorkload.RecordBytes,
        0,
        MaxValueBytes
    );

    private static readonly Option<int> _rate = NumberOptions.Option(
        "--rate",
        "Operations per second, in an open loop: latencies include the wait for a free client (0: as fast as possible)",
        0,
        0,
        100_000_000
    );

    private static readonly Option<string> _histogram = new("--histogram")
    {
        Description =
            "Write all percentiles of the latency to this file, in milliseconds (HdrHistogram's .hgrm format)",
        HelpName = "FILE",
    };

    public static Command Create()
    {
        var put = new Command(
            "put",
            "Store random values under random keys\n\nExample: tkv bench put --clients 256 --seconds 30"
        );
        put.SetAction(
            (parsed, cancellation) =>
                Run(parsed, cancellation, Load(parsed, "put"), prefill: null, (client, _, _) =>
                    LoadGenerator.Only((key, value, c) => client.PutAsync(key, value, null, c))
                )
        );
        var get = new Command(
            "get",
            "Read random keys, after storing all of them\n\nExample: tkv bench get --clients 64 --seconds 30"
        );
        get.SetAction(
            (parsed, cancellation) =>
                parsed.GetValue(_snapshot)
                    ? GetFromSnapshot(parsed, cancellation)
                    : Run(
                        parsed,
                        cancellation,
                        Load(parsed, "get"),
                        (client, options, progress, c) =>
                            RawPrefill.RunAsync(client, options, LoadGenerator.Key, progress, c),
                        (client, _, _) => LoadGenerator.Only((key, _, c) => client.GetAsync(key, c))
                    )
        );
        get.Add(_snapshot);
        var tso = new Command("tso", "Request timestamps from PD\n\nExample: tkv bench tso --clients 64 --seconds 30");
        tso.SetAction(
            (parsed, cancellation) =>
                Run(
                    parsed,
                    cancellation,
                    Load(parsed, "tso") with
                    {
                        Keys = 0,
                        ValueBytes = 0,
                        Batch = parsed.GetValue(_batch),
                    },
                    prefill: null,
                    (_, admin, options) => LoadGenerator.Only((_, _, c) => admin.GetTimestampsAsync(options.Batch, c))
                )
        );
        tso.Add(_batch);
        var txn = Txn();
        var counter = Counter();
        var scan = Scan();
        var ycsb = Ycsb();
        foreach (var load in new[] { put, get, tso, txn, counter, scan, ycsb })
        {
            foreach (var option in new Option[] { _clients, _rate, _seconds, _warmup, _histogram })
                load.Add(option);
            _common.AddWithKeyspaceTo(load);
        }

        foreach (var load in new[] { put, get, txn, scan })
        foreach (var option in new Option[] { _keyCount, _valueBytes })
            load.Add(option);
        foreach (var load in new[] { put, get, txn })
            load.Add(_zipf);
        return new Command("bench", "Measure a running cluster under load\n\nExample: tkv bench put --clients 256")
        {
            put,
            get,
            tso,
            txn,
            counter,
            scan,
            ycsb,
        };
    }

    private static Command Ycsb()
    {
        var workload = new Argument<string>("WORKLOAD") { Description = "A letter from a to f" };
        workload.Validators.Add(result =>
        {
            if (result.Tokens[0].Value is not [(>= 'a' and <= 'f') or (>= 'A' and <= 'F')])
                result.AddError($"'{result.Tokens[0].Value}' is not a workload of YCSB: give a letter from a to f");
        });
        var command = new Command(
            "ycsb",
            """
            Run a core workload of YCSB on raw keys, after storing all records

            a: 50% reads, 50% updates
            b: 95% reads, 5% updates
            c: only reads
            d: 95% reads of the latest records, 5% inserts
            e: 95% scans of up to 100 records, 5% inserts
            f: 50% reads, 50% read-modify-writes

            Example: tkv bench ycsb a --clients 64 --rate 2000
            """
        )
        {
            workload,
            _keyCount,
            _recordBytes,
        };
        command.SetAction(
            (parsed, cancellation) =>
            {
                var letter = char.ToUpperInvariant(parsed.GetRequiredValue(workload)[0]);
                return Run(
                    parsed,
                    cancellation,
                    Load(parsed, $"YCSB {letter}") with
                    {
                        ValueBytes = parsed.GetValue(_recordBytes),
                        IsZipfian = true,
                    },
                    (client, options, progress, c) =>
                        RawPrefill.RunAsync(client, options, YcsbWorkload.Key, progress, c),
                    (client, _, options) => new YcsbWorkload(client, options).MixOf(letter)
                );
            }
        );
        return command;
    }

    private static LoadOptions Load(ParseResult parsed, string workload) =>
        new()
        {
            Workload = workload,
            Clients = parsed.GetValue(_clients),
            Duration = TimeSpan.FromSeconds(parsed.GetValue(_seconds)),
            Warmup = TimeSpan.FromSeconds(parsed.GetValue(_warmup)),
            Keys = parsed.GetValue(_keyCount),
            ValueBytes = parsed.GetValue(_valueBytes),
            Rate = parsed.GetValue(_rate) > 0 ? parsed.GetValue(_rate) : null,
            IsZipfian = parsed.GetValue(_zipf),
        };

    /// <param name="prefill">Stores the keys that the load reads, and reports how many it has stored so far.</param>
    /// <param name="after">Completes the result after the load.</param>
    private static Task<int> Run(
        ParseResult parsed,
        CancellationToken cancellation,
        LoadOptions options,
        Func<IRawClient, LoadOptions, Action<int>, CancellationToken, Task>? prefill,
        Func<IRawClient, AdminApi, LoadOptions, LoadGenerator.Kind[]> mix,
        Func<WorkloadResult, Task>? after = null
    ) => _common.RunAsync(parsed, cancellation, async (tikv, output) =>
        {
            var client = tikv.Raw;
            var admin = tikv.Admin;
            var histogram = ResultFile.Of(parsed, _histogram);
            if (prefill is not null)
            {
                var line = new ProgressLine(
                    parsed.InvocationConfiguration.Error,
                    "prefill",
                    null,
                    !Console.IsErrorRedirected
                );
                await prefill(
                    client,
                    options,
                    stored => line.Report(stored, (long)stored * options.ValueBytes),
                    cancellation
                );
                line.Done();
            }

            var before = await ServerResourceUsage.ReadAsync(admin, cancellation);
            var progress = new ProgressLine(
                parsed.InvocationConfiguration.Error,
                options.Workload,
                null,
                !Console.IsErrorRedirected
            );
            var result = await LoadGenerator.RunAsync(
                options,
                mix(client, admin, options),
                finished => progress.Report(finished * options.Batch, finished * options.Batch * options.ValueBytes),
                cancellation
            );
            progress.Done();
            var cost = (await ServerResourceUsage.ReadAsync(admin, cancellation)).Since(before);
            if (after is not null)
                await after(result);
            BenchReport.Print(output, result, cost);
            if (result.Latencies.Count > 0)
                histogram?.Write(result.Latencies.WritePercentiles);
            return result is { Latencies.Count: > 0, Increments: null or { IsRight: true } }
                ? ExitCode.Done
                : ExitCode.Failed;
        });
}
