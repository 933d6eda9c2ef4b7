using System.CommandLine;
using Microsoft.Win32.SafeHandles;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The command <c>tkv watch</c>.</summary>
internal sealed class WatchCommand
{
    private const int BrokenPipe = 32;

    private readonly CommonOptions _common = new();
    private readonly KeyNotation _keys = new();
    private readonly Argument<string?> _key = new("KEY")
    {
        Description = "Key, prefix, or start of a range (default: all keys)",
        Arity = ArgumentArity.ZeroOrOne,
    };
    private readonly Argument<string?> _end = new("END")
    {
        Description = "End of the range, exclusive",
        Arity = ArgumentArity.ZeroOrOne,
    };
    private readonly Option<bool> _prefix = new("--prefix") { Description = "Watch the keys that begin with KEY" };
    private readonly Option<bool> _raw = new("--raw") { Description = "Watch raw keys instead of transactional ones" };
    private readonly Option<bool> _ordered = new("--ordered")
    {
        Description = "Print whole transactions in the order of their commits",
    };
    private readonly Option<bool> _current = new("--current") { Description = "Print the current values first" };
    private readonly Option<bool> _previous = new("--previous")
    {
        Description = "Also print the value before each change",
    };
    private readonly Option<bool> _keysOnly = new("--keys-only") { Description = "Print no values" };
    private readonly Option<bool> _progress = new("--progress")
    {
        Description = "Also print progress marks, with their cursors",
    };
    private readonly Option<string?> _from = new("--from")
    {
        Description = $"Begin after a cursor, {PastTimeParser.Forms}",
        HelpName = "CURSOR|TIME",
    };
    private readonly Option<int?> _limit = new("--limit")
    {
        Description = "End after at least this many changes",
        HelpName = "N",
    };

    public Command Create()
    {
        var command = new Command(
            "watch",
            """
            Print the changes of a key, a prefix or a range as they happen

            Each line has the time of the commit, the kind of change, the key and the value, separated by tabs. Ctrl-C
            stops the watch, and prints the cursor from which it resumes.

            Example: tkv watch --prefix user: --from 5m
            """
        )
        {
            _key,
            _end,
            _prefix,
            _raw,
            _ordered,
            _from,
            _current,
            _previous,
            _keysOnly,
            _progress,
            _limit,
        };
        _common.AddWithKeyspaceTo(command);
        _keys.AddTo(command);
        command.Validators.Add(result =>
        {
            if (result.GetResult(_limit)?.Given<int>() is < 1)
                result.AddError("--limit must be at least 1");
            if (result.GetValue(_keysOnly) && result.GetValue(_previous))
                result.AddError("give either --keys-only or --previous");
        });
        command.SetAction(RunAsync);
        return command;
    }

    private async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellation)
    {
        var range = ReadRange(parsed);
        await using var client = await _common.ConnectAsync(parsed, cancellation);
        WatchCursor? start = null;
        if (parsed.GetValue(_from) is { } from)
            start = WatchCursor.TryParse(from, out var given)
                ? given
                : WatchCursor.At(await PastTimeParser.ParseAsync(_from.Name, from, client, cancellation));
        var options = new WatchOptions
        {
            Raw = parsed.GetValue(_raw),
            Ordered = parsed.GetValue(_ordered),
            CurrentValues = parsed.GetValue(_current),
            PreviousValues = parsed.GetValue(_previous),
            KeysOnly = parsed.GetValue(_keysOnly),
            From = start,
        };
        var output = OpenOutput(parsed);
        if (!options.Raw)
            await NoKeyspaceHint.PrintAsync(client, keyspace: null, range, output, cancellation);
        var clock = await client.GetClockAsync(cancellation);
        var printer = new WatchPrinter(output, clock, options, parsed.GetValue(_progress), bytes =>
            _keys.Format(parsed, bytes.Span)
        );
        var cursor = options.From;
        var left = parsed.GetValue(_limit);
        var exitCode = ExitCode.Done;
        try
        {
            await foreach (var update in client.WatchAsync(range, options, cancellation))
            {
                printer.Print(update);
                cursor = update.Cursor;
                left -= update.Changes.Count;
                // A script that reads page by page must make progress.
                if (
                    left <= 0
                    && (options.From is null || options.Ordered || cursor?.Timestamp > options.From.Value.Timestamp)
                )
                    break;
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // This is how a watch without a limit ends.
            if (left > 0)
            {
                output.Message("tkv: interrupted before the limit");
                exitCode = ExitCode.Failed;
            }
        }
        catch (IOException e) when (e.HResult == BrokenPipe)
        {
            return ExitCode.Done;
        }

        if (cursor is not null)
            output.Message($"to resume: --from {cursor}");
        return exitCode;
    }

    private KeyRange ReadRange(ParseResult parsed)
    {
        var key = _keys.ParseOrEmpty(parsed, _key);
        return (parsed.GetValue(_key), parsed.GetValue(_end), parsed.GetValue(_prefix)) switch
        {
            (null, _, _) => KeyRange.All,
            (var prefix, null, true) => _keys.ParsePrefix(parsed, prefix),
            (_, null, _) => KeyRange.Key(key),
            (_, var end, false) => new KeyRange(key, _keys.Parse(parsed, _end.Name, end)),
            _ => throw new CommandException(ExitCode.BadUsage, "give either --prefix or END"),
        };
    }

    /// <summary>
    /// Writes to a pipe directly. The console ignores that its reader has gone, so <c>watch | head</c> would never end.
    /// </summary>
    private Output OpenOutput(ParseResult parsed)
    {
        var io = parsed.InvocationConfiguration;
        var usual = _common.Output(parsed);
        return
            io.Output == Console.Out
            && Console.IsOutputRedirected
            && !OperatingSystem.IsWindows()
            && new FileStream(new SafeFileHandle(1, ownsHandle: false), FileAccess.Write, bufferSize: 0)
                is { CanSeek: false } pipe
            ? new Output(new StreamWriter(pipe), io.Error, usual.Json)
            : usual;
    }
}
