using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Data;

/// <summary>
/// The commands <c>tkv txn …</c>, which run operations and transactions on transactional keys. These are separate from
/// raw keys.
/// </summary>
internal static class TxnCliCommand
{
    private static readonly CommonOptions _common = new();
    private static readonly KeyNotation _keys = new();
    private static readonly OtherKindHint _hint = new(isTransactional: true);
    private static readonly Option<bool> _force = TableCommand.ForceWrites();

    public static Command Create()
    {
        var command = new Command(
            "txn",
            "Read and write transactional keys, and run transactions\n\n"
                + "Example: tkv txn put hello world && tkv txn get hello"
        )
        {
            Get(),
            Put(),
            Delete(),
            Scan(),
            Run(),
            Shell(),
        };
        foreach (var transfer in new ImportExportCommands(_common, _keys, isTransactional: true).Create())
            command.Add(transfer);
        _common.AddWithKeyspaceTo(command);
        _keys.AddTo(command);
        return command;
    }

    private static Command Get()
    {
        var key = new Argument<string>("KEY");
        var command = new Command(
            "get",
            "Print the value of a key\n\n"
                + "The exit status is 3 if the key is absent.\n\n"
                + "Example: tkv txn get hello"
        )
        {
            key,
        };
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var text = parsed.GetRequiredValue(key);
            var keyBytes = _keys.Parse(parsed, "KEY", text);
            var value = await client.Transactions.GetAsync(keyBytes, cancellation);
            if (value is null)
            {
                await _hint.PrintAsync(client, KeyRange.Key(keyBytes), "get", output, cancellation);
                throw _keys.NotFound(parsed, text);
            }

            if (output.Json)
                RawCommand.PairAsJson(output, text, _keys.Format(parsed, value));
            else
                output.Line(_keys.Format(parsed, value));
        });
    }

    private static Command Put()
    {
        var key = new Argument<string>("KEY");
        var command = new Command("put", "Store a value under a key\n\nExample: tkv txn put hello world") { key };
        var value = ValueInput.AddArgument(command, _keys);
        return WithSession(command, async (session, parsed, cancellation) =>
            await session.PutAsync(
                parsed.GetRequiredValue(key),
                await value.ReadAsync(parsed, cancellation),
                cancellation
            )
        );
    }

    private static Command Delete()
    {
        var key = new Argument<string>("KEY");
        var command = new Command("delete", "Delete a key; an absent key is ignored\n\nExample: tkv txn delete hello")
        {
            key,
        };
        return WithSession(command, (session, parsed, cancellation) =>
            session.ExecuteAsync(["delete", parsed.GetRequiredValue(key)], cancellation)
        );
    }

    private static Command Scan()
    {
        var command = new Command(
            "scan",
            "Print the keys with a prefix, or from START to END\n\nExample: tkv txn scan --prefix user: --limit 10"
        );
        var bounds = new RangeArguments(command, _keys);
        var flags = new ScanFlags(command, defaultLimit: null);
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var range = bounds.Read(parsed);
            await using var session = Session(parsed, client.Transactions, output);
            var count = await session.ScanAsync(range, flags.Options(parsed), cancellation);
            if (count == 0)
                await _hint.PrintAsync(client, range, "scan", output, cancellation);
        });
    }

    private static Command Run()
    {
        var file = new Argument<string>("FILE")
        {
            Description = "File with one operation per line, or - for standard input",
        };
        var pessimistic = new Option<bool>("--pessimistic")
        {
            Description = "Run a pessimistic transaction: lock each key when it is written, not at commit",
        };
        var serializable = new Option<bool>("--serializable")
        {
            Description =
                "Also fail if a key or range that the transaction has only read changes before it commits; "
                + "false means snapshot isolation",
            DefaultValueFactory = _ => true,
        };
        var command = new Command(
            "run",
            "Run all operations of a file in one transaction\n\n"
                + $"Operations: {TxnSession.Steps}\n\n"
                + "Example: printf 'put a 1\\nput b 2\\n' | tkv txn run -"
        )
        {
            file,
            pessimistic,
            serializable,
        };
        return WithSession(command, async (session, parsed, cancellation) =>
        {
            using var lines = Utf8LineReader.Open(parsed.GetRequiredValue(file));
            await session.BeginAsync(parsed.GetValue(pessimistic), parsed.GetValue(serializable), cancellation);
            while (await lines.NextLineAsync(cancellation) is { } line)
            {
                var words = TxnSession.Split(line);
                if (words is ["begin" or "commit" or "rollback", ..])
                    throw new CommandException(
                        ExitCode.BadUsage,
                        $"\"{words[0]}\" is not allowed: the file is a single transaction; nothing was committed"
                    );
                await session.ExecuteAsync(words, cancellation);
            }
            await session.ExecuteAsync(["commit"], cancellation);
        });
    }

    private static Command Shell()
    {
        var command = new Command(
            "shell",
            "Run operations interactively\n\n"
                + $"Operations: {TxnSession.Operations}. exit or quit ends the shell.\n\n"
                + "Without begin, each operation is its own transaction. Put words that contain spaces in quotes. "
                + "An operation that fails rolls back its transaction; "
                + "it also ends the shell if the input is not a terminal. A transaction that is open at the end is "
                + "rolled back, with exit status 1 if it has written anything.\n\n"
                + "Example: tkv txn shell"
        )
        {
            _force,
        };
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            await using var session = Session(parsed, client.Transactions, output);
            using var lines = Utf8LineReader.Open("-");
            while (await AskAsync(session, lines, cancellation) is { } line && line.Trim() is not ("exit" or "quit"))
            {
                try
                {
                    await session.ExecuteAsync(TxnSession.Split(line), cancellation);
                }
                // An error aborts a script, as in txn run, because no user is there to react.
                catch (Exception e) when (!Console.IsInputRedirected && e is TikvException or CommandException)
                {
                    output.Message($"tkv: {ExitCodeMapper.Describe(e).Message}");
                }
                output.Flush();
            }

            await session.EndAsync();
        });
    }

    private static Task<string?> AskAsync(TxnSession session, Utf8LineReader lines, CancellationToken cancellation)
    {
        // The star shows that a transaction has started and not ended.
        if (!Console.IsInputRedirected)
            Console.Error.Write(session.HasBegun ? "tkv*> " : "tkv> ");
        return lines.NextLineAsync(cancellation);
    }

    private static TxnSession Session(
        ParseResult parsed,
        ITransactionClient client,
        Output output,
        string operations = TxnSession.Operations
    ) =>
        new(
            client,
            output,
            text => _keys.Parse(parsed, "word", text),
            text => _keys.ParsePrefix(parsed, text),
            bytes => _keys.Format(parsed, bytes),
            operations
        )
        {
            IsForced = parsed.GetValue(_force),
        };

    private static Command WithSession(Command command, Func<TxnSession, ParseResult, CancellationToken, Task> run)
    {
        command.Add(_force);
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            await using var session = Session(parsed, client.Transactions, output, TxnSession.Steps);
            await run(session, parsed, cancellation);
        });
    }
}
