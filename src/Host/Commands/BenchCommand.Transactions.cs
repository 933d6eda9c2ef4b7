using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Bench;

namespace TiKvActors.Host.Commands;

/// <summary>The commands <c>tkv bench txn|scan</c>, which put a load on transactional keys.</summary>
internal static partial class BenchCommand
{
    private static readonly Option<int> _writes = Numbers.Option(
        "--writes",
        "Number of keys that each transaction writes",
        1,
        1,
        300_000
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
            _writes,
            _pessimistic,
            _increment,
            _apart,
        };
        command.Validators.Add(result =>
        {
            if (result.GetValue(_increment) && result.GetResult(_valueBytes)?.Given<int>() < TxnLoad.CounterBytes)
                result.AddError($"--increment needs a --value-size of at least {TxnLoad.CounterBytes}");
        });
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = await _common.ConnectAsync(parsed, cancellation);
                var client = tikv.Transactions;
                var writes = parsed.GetValue(_writes);
                var pessimistic = parsed.GetValue(_pessimistic);
                var increment = parsed.GetValue(_increment);
                var load = new TxnLoad(client, writes, pessimistic, increment, parsed.GetValue(_apart));
                var before = increment ? await load.SumAsync(cancellation) : 0;
                var name =
                    $"{(pessimistic ? "pessimistic " : "")}txn ({writes} keys{(increment ? ", incremented" : "")})";
                var options = Load(parsed, name);
                return await Run(
                    parsed,
                    cancellation,
                    options,
                    null,
                    (_, _, _) => LoadGenerator.Only(load.RunAsync),
                    after: async result =>
                    {
                        if (increment)
                            result.Increments = new Increments(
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

    private static async Task<int> GetFromSnapshot(ParseResult parsed, CancellationToken cancellation)
    {
        await using var tikv = await _common.ConnectAsync(parsed, cancellation);
        var client = tikv.Transactions;
        var load = new ScanLoad(client, parsed.GetValue(_keyCount));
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
                var load = new ScanLoad(client, parsed.GetValue(_keyCount));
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
