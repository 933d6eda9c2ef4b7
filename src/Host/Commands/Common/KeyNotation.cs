using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Host.Commands.Common;

/// <summary>
/// Reads and prints keys and values as UTF-8 with <c>\xNN</c> escapes, as hexadecimal with <c>--hex</c>, or as tuples
/// with <c>--tuples</c>.
/// </summary>
internal sealed class KeyNotation
{
    private readonly Option<bool> _hex = new("--hex")
    {
        Description = "Read and print keys and values in hexadecimal (default: UTF-8, with other bytes as \\xNN)",
        Recursive = true,
    };

    private readonly Option<bool> _tuples = new("--tuples")
    {
        Description = "Read and print keys and values that are tuples as such: (\"order\", 42); not in exports",
        Recursive = true,
    };

    public void AddTo(Command command)
    {
        command.Add(_hex);
        command.Add(_tuples);
    }

    public bool IsHex(ParseResult parsed) => parsed.GetValue(_hex);

    public bool UsesTuples(ParseResult parsed) => parsed.GetValue(_tuples);

    public byte[] Parse(ParseResult parsed, string name, string text)
    {
        try
        {
            if (IsHex(parsed))
                return Convert.FromHexString(text);
            return UsesTuples(parsed) && text.StartsWith('(') ? TupleText.Parse(text) : KeyText.Parse(text);
        }
        catch (FormatException e)
        {
            var reason = IsHex(parsed) ? "hexadecimal needs an even number of digits (0-9, a-f)" : e.Message;
            throw new Terminal.CommandException(Terminal.ExitCode.BadUsage, $"{name} \"{text}\": {reason}");
        }
    }

    public byte[] ParseOrEmpty(ParseResult parsed, Argument<string?> argument) =>
        Parse(parsed, argument.Name, parsed.GetValue(argument) ?? "");

    /// <summary>Returns the range of the keys that begin with some bytes, or with the parts of a tuple.</summary>
    public KeyRange ParsePrefix(ParseResult parsed, string text)
    {
        var prefix = Parse(parsed, "--prefix", text);
        // After a tuple, 0xFF would continue its last string instead of beginning another part.
        return UsesTuples(parsed) && text.StartsWith('(')
            ? new KeyRange(prefix, (byte[])[.. prefix, 0xFF])
            : KeyRange.Prefix(prefix);
    }

    public Terminal.CommandException NotFound(ParseResult parsed, string text)
    {
        var isTuple = !UsesTuples(parsed) && text.StartsWith(TupleText.Beginning, StringComparison.Ordinal);
        return new(Terminal.ExitCode.NotFound, $"no such key: {text}{(isTuple ? "; for a tuple, add --tuples" : "")}");
    }

    public string Format(ParseResult parsed, ReadOnlySpan<byte> bytes)
    {
        if (IsHex(parsed))
            return Convert.ToHexStringLower(bytes);
        var text = KeyText.Escape(bytes);
        if (!UsesTuples(parsed))
            return text;
        // Plain text stays as it is, even if it is a tuple by accident.
        if (text.Contains('\\') && TupleText.TryFormat(bytes) is { } tuple)
            return tuple;
        return text.StartsWith('(') ? $@"\x28{text[1..]}" : text;
    }
}
