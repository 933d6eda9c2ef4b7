using System.CommandLine;
using System.CommandLine.Completions;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using System.Globalization;
using System.Runtime.CompilerServices;

namespace TiKvActors.Host.Commands.Common;

/// <summary>
/// Makes <c>--help</c> list subcommands in groups, each with the first line of its description. System.CommandLine
/// would list the whole descriptions, with their examples. It still writes the help of all other commands.
/// </summary>
internal static class CommandHelp
{
    private static readonly ConditionalWeakTable<Command, string> _headings = [];

    public static void AddTo(Command root) => root.Options.OfType<HelpOption>().Single().Action = new ListAction();

    /// <summary>Adds subcommands that the help lists under one heading.</summary>
    public static void AddGroup(this Command parent, string heading, params Command[] commands)
    {
        foreach (var command in commands)
        {
            parent.Add(command);
            _headings.Add(command, heading);
        }
    }

    /// <summary>Returns the visible subcommands by heading.</summary>
    public static ILookup<string, Command> Groups(Command parent) =>
        parent
            .Subcommands.Where(command => !command.Hidden)
            .ToLookup(command => _headings.TryGetValue(command, out var heading) ? heading : "Commands");

    /// <summary>Returns the words that call a command, such as <c>tkv ctl store</c>.</summary>
    public static string Path(Command command) =>
        command.Parents.FirstOrDefault() is Command parent ? $"{Path(parent)} {command.Name}" : "tkv";

    public static string Summary(Command command) => (command.Description ?? "").Split('\n')[0];

    public static string Syntax(Option option)
    {
        if (option.Arity.MinimumNumberOfValues == 0)
            return option.Name;
        var choices = option.GetCompletions(CompletionContext.Empty).Select(choice => choice.Label);
        return $"{option.Name} <{option.HelpName ?? string.Join('|', choices.DefaultIfEmpty("VALUE"))}>";
    }

    public static string Describe(Option option) =>
        option.HasDefaultValue && option.ValueType != typeof(bool)
            ? string.Create(CultureInfo.InvariantCulture, $"{option.Description} [default: {option.GetDefaultValue()}]")
            : option.Description ?? "";

    private sealed class ListAction : SynchronousCommandLineAction
    {
        public override bool ClearsParseErrors => true;

        public override int Invoke(ParseResult parseResult)
        {
            var command = parseResult.CommandResult.Command;
            if (command.Subcommands.Count == 0)
                return new HelpAction().Invoke(parseResult);

            var output = parseResult.InvocationConfiguration.Output;
            output.Write($"{command.Description}\n\nUsage:\n  {Path(command)} <command> [options]\n");
            var groups = Groups(command);
            var width = groups.SelectMany(group => group).Max(child => child.Name.Length);
            foreach (var group in groups)
            {
                output.Write($"\n{group.Key}:\n");
                foreach (var child in group)
                    output.Write($"  {child.Name.PadRight(width)}  {Summary(child)}\n");
            }

            if (command.Options.Count > 0)
            {
                output.Write("\nOptions:\n");
                width = command.Options.Max(option => Syntax(option).Length);
                foreach (var option in command.Options)
                    output.Write($"  {Syntax(option).PadRight(width)}  {Describe(option)}\n");
            }

            output.Write($"\n'{Path(command)} <command> --help' describes a command and its options.\n");
            return 0;
        }
    }
}
