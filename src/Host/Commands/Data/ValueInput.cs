using System.CommandLine;
using System.CommandLine.Parsing;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The value that a command stores, from the command line or from a file.</summary>
internal sealed class ValueInput
{
    private readonly KeyNotation _keys;
    private readonly string _name;
    private readonly Func<ParseResult, string?> _typed;
    private readonly Option<string?> _file = new("--file")
    {
        Description = "File with the value, stored byte for byte, or - for standard input",
        HelpName = "FILE|-",
    };

    private ValueInput(
        Command command,
        KeyNotation keys,
        string name,
        Func<ParseResult, string?> typed,
        Func<CommandResult, SymbolResult?> find
    )
    {
        _keys = keys;
        _name = name;
        _typed = typed;
        command.Add(_file);
        command.Validators.Add(result =>
        {
            var isTyped = find(result) is { Tokens.Count: > 0 };
            if (isTyped == result.GetResult(_file) is not null)
                result.AddError($"{command.Name} needs one of {name} and --file FILE");
        });
    }

    public static ValueInput AddArgument(Command command, KeyNotation keys)
    {
        var value = new Argument<string?>("VALUE") { Arity = ArgumentArity.ZeroOrOne };
        command.Add(value);
        return new ValueInput(
            command,
            keys,
            "VALUE",
            parsed => parsed.GetValue(value),
            result => result.GetResult(value)
        );
    }

    public static ValueInput AddOption(Command command, KeyNotation keys)
    {
        var value = new Option<string?>("--value") { Description = "Value to store", HelpName = "V" };
        command.Add(value);
        return new ValueInput(
            command,
            keys,
            "--value",
            parsed => parsed.GetValue(value),
            result => result.GetResult(value)
        );
    }

    /// <exception cref="CommandException">The value is malformed or too long.</exception>
    /// <exception cref="IOException">The file cannot be read.</exception>
    public async Task<byte[]> ReadAsync(ParseResult parsed, CancellationToken cancellation) =>
        parsed.GetValue(_file) is { } path
            // A read from a terminal can't be cancelled, so it is left running.
            ? await Task.Run(() => ReadAll(path), cancellation).WaitAsync(cancellation)
            : _keys.Parse(parsed, _name, _typed(parsed) ?? "");

    private static byte[] ReadAll(string path)
    {
        using var file = path == "-" ? Console.OpenStandardInput() : File.OpenRead(path);
        using var value = new MemoryStream();
        var part = new byte[64 * 1024];
        for (var count = file.Read(part); count > 0; count = file.Read(part))
        {
            value.Write(part, 0, count);
            if (value.Length > RequestLimits.MaxEntryBytes)
                throw new CommandException(
                    ExitCode.BadUsage,
                    $"--file {path}: too large; a key and its value have at most {RequestLimits.MaxEntryBytes} bytes"
                );
        }

        return value.ToArray();
    }
}
