using System.CommandLine;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The commands <c>tkv raw …</c>, which run single operations on raw keys.</summary>
internal static class RawCommand
{
    private static readonly CommonOptions _common = new();
    private static readonly KeyNotation _keys = new();
    private static readonly OtherKindHint _hint = new(isTransactional: false);

    public static Command Create()
    {
        var command = new Command(
            "raw",
            "Read and write raw keys\n\nExample: tkv raw put hello world && tkv raw get hello"
        )
        {
            Get(),
            Put(),
            Delete(),
            Scan(),
            DeleteRange(),
            CompareAndSwap(),
            TimeToLive(),
            Checksum(),
        };
        foreach (var transfer in new ImportExportCommands(_common, _keys, isTransactional: false).Create())
            command.Add(transfer);
        _common.AddWithKeyspaceTo(command);
        command.Add(_common.Api);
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
                + "Example: tkv raw get hello"
        )
        {
            key,
        };
        return _common.WithExitCode(command, async (client, parsed, output, cancellation) =>
        {
            var keyBytes = Key(parsed, key);
            var value = await client.Raw.GetAsync(keyBytes, cancellation);
            if (value is null)
            {
                await _hint.PrintAsync(client, KeyRange.Key(keyBytes), "get", output, cancellation);
                throw NotFound(parsed, keyBytes);
            }

            if (output.Json)
                PairAsJson(output, _keys.Format(parsed, keyBytes), _keys.Format(parsed, value));
            else
                output.Line(_keys.Format(parsed, value));
            return ExitCode.Done;
        });
    }

    private static Command Put()
    {
        var key = new Argument<string>("KEY");
        var ttl = TtlOption();
        var command = new Command("put", "Store a value under a key\n\nExample: tkv raw put session:7 open --ttl 3600")
        {
            key,
        };
        var value = ValueInput.AddArgument(command, _keys);
        command.Add(ttl);
        return _common.WithRaw(command, async (client, parsed, output, cancellation) =>
        {
            await client.PutAsync(
                Key(parsed, key),
                await value.ReadAsync(parsed, cancellation),
                Ttl(parsed, ttl),
                cancellation
            );
            return Done(output);
        });
    }

    private static Command Delete()
    {
        var keys = new Argument<string[]>("KEY") { Arity = ArgumentArity.OneOrMore };
        var command = new Command("delete", "Delete keys; absent keys are ignored\n\nExample: tkv raw delete hello")
        {
            keys,
        };
        return _common.WithRaw(command, async (client, parsed, output, cancellation) =>
        {
            await client.BatchDeleteAsync(
                [.. parsed.GetRequiredValue(keys).Select(k => (TikvBytes)_keys.Parse(parsed, "KEY", k))],
                cancellation
            );
            return Done(output);
        });
    }

    private static Command Scan()
    {
        var command = new Command(
            "scan",
            "Print the keys with a prefix, or from START to END\n\n"
                + "To copy keys with their times to live, use 'export'.\n\n"
                + "Example: tkv raw scan --prefix user: --limit 10"
        );
        var bounds = new RangeArguments(command, _keys);
        var flags = new ScanFlags(command, defaultLimit: 100);
        return _common.WithExitCode(command, async (client, parsed, output, cancellation) =>
        {
            var range = bounds.Read(parsed);
            var options = flags.Options(parsed);
            var isEmpty = true;
            await foreach (var pair in client.Raw.ScanAsync(range.Start, range.End, options, cancellation))
            {
                isEmpty = false;
                if (output.Json)
                    PairAsJson(
                        output,
                        _keys.Format(parsed, pair.Key),
                        options.KeysOnly ? null : _keys.Format(parsed, pair.Value)
                    );
                else
                    output.Line(
                        options.KeysOnly
                            ? _keys.Format(parsed, pair.Key)
                            : $"{_keys.Format(parsed, pair.Key)}\t{_keys.Format(parsed, pair.Value)}"
                    );
            }

            if (isEmpty)
                await _hint.PrintAsync(client, range, "scan", output, cancellation);
            return ExitCode.Done;
        });
    }

    private static Command DeleteRange()
    {
        var command = new Command(
            "delete-range",
            "Delete every key with a prefix, or from START to END; none of them may be empty\n\n"
                + "Example: tkv raw delete-range user:100 user:200"
        );
        var bounds = new RangeArguments(command, _keys, needsBounds: true);
        return _common.WithRaw(command, async (client, parsed, output, cancellation) =>
        {
            var range = bounds.Read(parsed);
            await client.DeleteRangeAsync(range.Start, range.End, cancellation);
            return Done(output);
        });
    }

    private static Command CompareAndSwap()
    {
        var key = new Argument<string>("KEY");
        var expect = new Option<string?>("--expect") { Description = "Value that the key must have", HelpName = "V" };
        var absent = new Option<bool>("--absent") { Description = "Require that the key does not exist" };
        var ttl = TtlOption();
        var command = new Command(
            "cas",
            "Store a value only if the key has the expected value\n\n"
                + "Otherwise the command reports the current value, with exit status 3.\n\n"
                + "Example: tkv raw cas lock --absent --value me"
        )
        {
            key,
            expect,
            absent,
        };
        var value = ValueInput.AddOption(command, _keys);
        command.Add(ttl);
        command.Validators.Add(result =>
        {
            if (result.GetResult(expect) is null == !result.GetValue(absent))
                result.AddError("cas needs one of --expect V and --absent");
        });
        return _common.WithRaw(command, async (client, parsed, output, cancellation) =>
        {
            var expected = parsed.GetValue(expect) is { } text ? _keys.Parse(parsed, "--expect", text) : null;
            var wanted = await value.ReadAsync(parsed, cancellation);
            var result = await client.CompareAndSwapAsync(
                Key(parsed, key),
                expected,
                wanted,
                Ttl(parsed, ttl),
                cancellation
            );
            var present = result.Previous is { } bytes ? _keys.Format(parsed, bytes) : null;
            if (output.Json)
                output.JsonObject(json =>
                {
                    json.WriteBoolean("swapped", result.Swapped);
                    json.WriteString("previous", present);
                });
            else if (!result.Swapped)
                output.Message(
                    present is null
                        ? "tkv: not swapped: the key is absent"
                        : $"tkv: not swapped: the value is {present}"
                );
            return result.Swapped ? ExitCode.Done : ExitCode.NotFound;
        });
    }

    private static Command TimeToLive()
    {
        var key = new Argument<string>("KEY");
        var command = new Command(
            "ttl",
            "Print the seconds until a key expires, or 'none' if it never does\n\n"
                + "The exit status is 3 if the key is absent.\n\n"
                + "Example: tkv raw ttl session:7"
        )
        {
            key,
        };
        return _common.WithRaw(command, async (client, parsed, output, cancellation) =>
        {
            var keyBytes = Key(parsed, key);
            var result = await client.GetTtlAsync(keyBytes, cancellation) ?? throw NotFound(parsed, keyBytes);
            var seconds = result.Remaining is { } remaining ? (long?)Math.Ceiling(remaining.TotalSeconds) : null;
            if (output.Json)
                output.JsonObject(json =>
                {
                    json.WriteString("key", _keys.Format(parsed, keyBytes));
                    if (seconds is { } s)
                        json.WriteNumber("ttl", s);
                    else
                        json.WriteNull("ttl");
                });
            else
                output.Line(seconds?.ToString(CultureInfo.InvariantCulture) ?? "none");
            return ExitCode.Done;
        });
    }

    private static Command Checksum()
    {
        var command = new Command(
            "checksum",
            "Print the checksum, number and size of the pairs in a range\n\nExample: tkv raw checksum"
        );
        var bounds = new RangeArguments(command, _keys);
        return _common.WithExitCode(command, async (client, parsed, output, cancellation) =>
        {
            var range = bounds.Read(parsed);
            var sum = await client.Raw.ChecksumAsync(range.Start, range.End, cancellation);
            if (sum.TotalKeys == 0)
                await _hint.PrintAsync(client, range, "scan", output, cancellation);
            if (output.Json)
                output.JsonObject(json =>
                {
                    json.WriteString("crc64xor", sum.Crc64Xor.ToString("x16", CultureInfo.InvariantCulture));
                    json.WriteNumber("keys", sum.TotalKeys);
                    json.WriteNumber("bytes", sum.TotalBytes);
                });
            else
                output.Line(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"crc64-xor {sum.Crc64Xor:x16}  keys {sum.TotalKeys}  bytes {sum.TotalBytes}"
                    )
                );
            return ExitCode.Done;
        });
    }

    private static Option<long?> TtlOption()
    {
        var ttl = new Option<long?>("--ttl")
        {
            Description = "Time to live of the key in seconds (default: none, even if the key had one before)",
            HelpName = "SECONDS",
        };
        ttl.Validators.Add(result =>
        {
            if (RequestLimits.CheckTtl(result.Given<long>()) is { } error)
                result.AddError($"--ttl: {error}");
        });
        return ttl;
    }

    private static TimeSpan? Ttl(ParseResult parsed, Option<long?> ttl) =>
        parsed.GetValue(ttl) is { } seconds ? TimeSpan.FromSeconds(seconds) : null;

    private static byte[] Key(ParseResult parsed, Argument<string> argument) =>
        _keys.Parse(parsed, argument.Name, parsed.GetRequiredValue(argument));

    private static CommandException NotFound(ParseResult parsed, byte[] key) =>
        _keys.NotFound(parsed, _keys.Format(parsed, key));

    /// <param name="value">Null leaves the field out.</param>
    /// <param name="ttl">Null leaves the field out.</param>
    internal static void PairAsJson(Output output, string key, string? value, TimeSpan? ttl = null) =>
        output.JsonObject(json =>
        {
            json.WriteString("key", key);
            if (value != null)
                json.WriteString("value", value);
            if (ttl is { } time)
                json.WriteNumber("ttl", (long)time.TotalSeconds);
        });

    private static int Done(Output output)
    {
        if (output.Json)
            output.JsonObject(_ => { });
        return ExitCode.Done;
    }
}
