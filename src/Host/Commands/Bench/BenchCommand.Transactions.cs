using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Commands.Common;

namespace TiKvActors.Host.Commands.Bench;

/// <summary>The commands <c>tkv bench txn|counter|scan</c>, which put a load on transactional keys.</summary>
internal static partial class BenchCommand
{
    private static readonly Option<int> _writes = NumberOptions.Option(
        "--writes",
        "Number of keys that each transaction writes",
        1,
        1,
        300_000
    );

    private static readonly Option<int> _reads = NumberOptions.Option(
        "--reads",
        "Number of random keys that each transaction reads, before it writes others; missing ones are stored first",
        0,
        0,
        300_000
    );

    private static readonly Option<bool> _serializable = new("--serializable")
    {
        Description = "Check at commit that the keys that were read are unchanged; false means snapshot isolation",
        DefaultValueFactory = _ => true,
    };

    private static readonly Option<bool> _sequence = new("--sequence")
    {
        Description = "Take numbers from sequences, instead of adding to counters",
    };

    private static readonly Option<int> _block = NumberOptions.Option(
        "--block",
        "How many numbers a sequence may reserve ahead; with 1, its numbers are ordered over all clients",
        1024,
        1,
        1_000_000
    );

    private static readonly Option<bool> _pessimistic = new("--pessimistic")
    {
        Description = "Run pessimistic transactions: lock each key when it is written, not at commit",
    };

    private static readonly Option<bool> _increment = new("--increment")
    {
        Description =
            "Increment the value of each key under a lock; the command fails if increments are lost or counted twice",
    };

    private static readonly Option<bool> _apart = new("--apart")
    {
        Description =
            "Spread the keys of each transaction over two regions; run 'tkv ctl region split --txn benchx' first",
    };

    private static readonly Option<bool> _snapshot = new("--snapshot")
    {
        Description = "Read transactional keys from one snapshot, instead of raw keys",
    };

    private static Command Txn()
    {
        var command = new Command(
            "txn",
            "Run transactions that write random keys\n\n"
                + "Example: tkv bench txn --clients 64 --writes 2\n"
                + "Contention for a single key: tkv bench txn --clients 2000 --keys 1 --increment --pessimistic"
        )
        {
            _reads,
            _writes,
            _pessimistic,
            _serializable,
            _increment,
            _apart,
        };
        command.Validators.Add(result =>
        {
            if (result.GetValue(_increment) && result.GetResult(_reads)?.Given<int>() > 0)
                result.AddError("--increment cannot be used with --reads, whose random values would count, too");
            if (result.GetValue(_increment) && result.GetResult(_valueBytes)?.Given<int>() < TxnWorkload.CounterBytes)
                result.AddError($"--increment needs a --value-size of at least {TxnWorkload.CounterBytes}");
        });
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = await _common.ConnectAsync(parsed, cancellation);
                var client = tikv.Transactions;
                var writes = parsed.GetValue(_writes);
                var pessimistic = parsed.GetValue(_pessimistic);
                var increment = parsed.GetValue(_increment);
                var serializable = parsed.GetValue(_serializable);
                var load = new TxnWorkload(client, writes, pessimistic, increment, parsed.GetValue(_apart))
                {
                    Reads = parsed.GetValue(_reads),
                    Keys = parsed.GetValue(_keyCount),
                    Isolation = serializable ? TransactionIsolation.Serializable : TransactionIsolation.Snapshot,
                };
                var stored = new ScanWorkload(client, load.Keys);
                var before = increment ? await load.SumAsync(cancellation) : 0;
                var name =
                    $"{(serializable ? "" : "snapshot ")}{(pessimistic ? "pessimistic " : "")}"
                    + $"txn ({writes} keys{(increment ? ", incremented" : "")})";
                var options = Load(parsed, name);
                return await Run(
                    parsed,
                    cancellation,
                    options,
                    load.Reads == 0 ? null : (_, own, progress, c) => stored.PrefillAsync(own.ValueBytes, progress, c),
                    (_, _, _) => LoadGenerator.Only(load.RunAsync),
                    after: async result =>
                    {
                        if (increment)
                            result.Increments = new LostUpdateCheck(
                                load.Writes,
                                unchecked(await load.SumAsync(cancellation) - before),
                                result.Undetermined * writes
                            );
                    }
                );
            }
        );
        return command;
    }

    private static Command Counter()
    {
        var command = new Command(
            "counter",
            "Add to counters in transactions, or take numbers from sequences\n\n"
                + "Example: tkv bench counter --clients 64 --keys 1"
        )
        {
            _keyCount,
            _sequence,
            _block,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = await _common.ConnectAsync(parsed, cancellation);
                var load = new CounterWorkload(tikv.Transactions, parsed.GetValue(_block));
                var isSequence = parsed.GetValue(_sequence);
                var options = Load(parsed, isSequence ? "sequence" : "counter") with { ValueBytes = 0 };
                var operations = LoadGenerator.Only(isSequence ? load.NextAsync : load.AddAsync);
                return await Run(parsed, cancellation, options, prefill: null, (_, _, _) => operations);
            }
        );
        return command;
    }

    private static async Task<int> GetFromSnapshot(ParseResult parsed, CancellationToken cancellation)
    {
        await using var tikv = await _common.ConnectAsync(parsed, cancellation);
        var client = tikv.Transactions;
        var load = new ScanWorkload(client, parsed.GetValue(_keyCount));
        // Taken at the first read, when all keys are stored.
        var snapshot = new Lazy<Task<ISnapshot>>(() => client.SnapshotAsync(cancellation));
        return await Run(
            parsed,
            cancellation,
            Load(parsed, "get from a snapshot"),
            (_, options, progress, c) => load.PrefillAsync(options.ValueBytes, progress, c),
            (_, _, _) => LoadGenerator.Only(async (key, _, c) => await (await snapshot.Value).GetAsync(key, c))
        );
    }

    private static Command Scan()
    {
        var command = new Command(
            "scan",
            "Scan all transactional keys, each time at a new timestamp\n\n"
                + "The keys are stored first if any is missing.\n\n"
                + "Example: tkv bench scan --clients 1 --keys 1000000"
        );
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = await _common.ConnectAsync(parsed, cancellation);
                var client = tikv.Transactions;
                var load = new ScanWorkload(client, parsed.GetValue(_keyCount));
                return await Run(
                    parsed,
                    cancellation,
                    Load(parsed, "scan") with
                    {
                        Batch = parsed.GetValue(_keyCount),
                    },
                    (_, options, progress, c) => load.PrefillAsync(options.ValueBytes, progress, c),
                    (_, _, _) => LoadGenerator.Only(load.RunAsync)
                );
            }
        );
        return command;
    }
}
