using System.CommandLine;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The options of a command that lists keys.</summary>
internal sealed class ScanFlags
{
    private readonly int? _defaultLimit;
    private readonly Option<int?> _limit;
    private readonly Option<bool> _reverse = new("--reverse") { Description = "Scan backwards, from END to START" };
    private readonly Option<bool> _keysOnly = new("--keys-only")
    {
        Description = "Print only the keys, without their values",
    };

    /// <param name="defaultLimit">The limit if none is given; null for all keys.</param>
    public ScanFlags(Command command, int? defaultLimit)
    {
        _defaultLimit = defaultLimit;
        _limit = new Option<int?>("--limit")
        {
            Description =
                "Print at most this many keys (default: "
                + $"{defaultLimit?.ToString(CultureInfo.InvariantCulture) ?? "all"})",
            HelpName = "N",
        };
        _limit.Validators.Add(result =>
        {
            var given = result.Given<int>();
            if (given < 1)
                result.AddError($"--limit {given}: must be at least 1");
        });
        command.Add(_limit);
        command.Add(_reverse);
        command.Add(_keysOnly);
    }

    public ScanOptions Options(ParseResult parsed) =>
        new()
        {
            Limit = parsed.GetValue(_limit) ?? _defaultLimit,
            Reverse = parsed.GetValue(_reverse),
            KeysOnly = parsed.GetValue(_keysOnly),
        };
}
