using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Common;

/// <summary>The range of a command: <c>START</c> and <c>END</c>, or <c>--prefix</c>.</summary>
internal sealed class RangeArguments
{
    private readonly KeyNotation _keys;
    private readonly bool _needsBounds;
    private readonly Argument<string?> _start = new("START") { Arity = ArgumentArity.ZeroOrOne };
    private readonly Argument<string?> _end = new("END") { Arity = ArgumentArity.ZeroOrOne };
    private readonly Option<string?> _prefix = new("--prefix")
    {
        Description = "The keys that begin with PREFIX, instead of START and END",
        HelpName = "PREFIX",
    };

    /// <param name="needsBounds">
    /// Refuses an open range. Otherwise an unset variable in a script would widen what a command destroys.
    /// </param>
    /// <param name="all">The option with which such a command takes all keys, if it has one.</param>
    public RangeArguments(Command command, KeyNotation keys, bool needsBounds = false, Option<bool>? all = null)
    {
        _keys = keys;
        _needsBounds = needsBounds;
        _start.Description = "Start of the range, inclusive" + (needsBounds ? "" : " (default: the first key)");
        _end.Description = "End of the range, exclusive" + (needsBounds ? "" : " (default: after the last key)");
        command.Add(_start);
        command.Add(_end);
        command.Add(_prefix);
        var choices = $"give either START and END, or --prefix{(all is null ? "" : $", or {all.Name}")}";
        command.Validators.Add(result =>
        {
            var isAll = all is not null && result.GetValue(all);
            var hasPrefix = TextOf(_prefix) is not null;
            bool[] given = [isAll, hasPrefix, TextOf(_start) is not null];
            Symbol[] bounds = hasPrefix ? [_prefix] : [_start, _end];
            var empty = Array.Find(bounds, bound => string.IsNullOrEmpty(TextOf(bound)));
            if (given.Count(true) > 1)
                result.AddError(choices);
            else if (needsBounds && !isAll && empty is not null)
                result.AddError($"{empty.Name} is empty: {choices}");

            string? TextOf(Symbol symbol) =>
                result.GetResult(symbol.Name)?.Tokens is [var token, ..] ? token.Value : null;
        });
    }

    public KeyRange Read(ParseResult parsed)
    {
        string?[] given = [parsed.GetValue(_prefix), parsed.GetValue(_start), parsed.GetValue(_end)];
        if (_needsBounds && given.OfType<string>().Any(text => _keys.Parse(parsed, "key", text).Length == 0))
            throw new CommandException(ExitCode.BadUsage, "an empty tuple would leave the range open");
        return parsed.GetValue(_prefix) is { } prefix
            ? _keys.ParsePrefix(parsed, prefix)
            : new KeyRange(_keys.ParseOrEmpty(parsed, _start), _keys.ParseOrEmpty(parsed, _end));
    }
}
