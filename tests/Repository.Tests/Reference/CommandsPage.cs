using System.CommandLine;
using System.CommandLine.Completions;
using TiKvActors.Host.Commands;
using TiKvActors.Host.Commands.Common;

namespace TiKvActors.Repository.Tests.Reference;

/// <summary>Describes the tree of commands.</summary>
internal static class CommandsPage
{
    private static readonly IList<Option> _common = CreateCommonOptions();

    public static ReferencePage Create()
    {
        var page = new ReferencePage("commands.md", "Commands");
        page.Add("`--help` prints the same texts. The options of a command also apply to its subcommands.");
        AddSubcommands(page, Tkv.Root(), "##");
        page.Add("## Common options");
        page.AddTable(["option", "meaning"], _common.Select(Row));
        return page;
    }

    private static IList<Option> CreateCommonOptions()
    {
        var command = new Command("any");
        new CommonOptions().AddTo(command);
        return command.Options;
    }

    private static void AddSubcommands(ReferencePage page, Command parent, string heading)
    {
        var commands = CommandHelp.Groups(parent).SelectMany(group => group).ToList();
        page.AddTable(
            ["command", "purpose"],
            from command in commands
            let anchor = CommandHelp.Path(command).Replace(' ', '-')
            select new[] { $"[{command.Name}](#{anchor})", ReferencePage.Prose(CommandHelp.Summary(command)) }
        );
        foreach (var command in commands)
        {
            page.Add($"{heading} {CommandHelp.Path(command)}");
            AddUsage(page, command);
            AddSubcommands(page, command, heading + "#");
        }
    }

    private static void AddUsage(ReferencePage page, Command command)
    {
        foreach (var paragraph in command.Description!.Split("\n\n"))
        {
            // Lines that aren't sentences are examples or lists, and keep their layout.
            var isPreformatted =
                paragraph.StartsWith("Example", StringComparison.Ordinal)
                || (paragraph.Contains('\n') && !paragraph.EndsWith('.'));
            page.Add(isPreformatted ? $"```text\n{paragraph}\n```" : ReferencePage.Prose(paragraph));
        }

        var options = command.Options.Where(option => !option.Hidden);
        var commonNames = _common.Select(option => option.Name).ToHashSet();
        if (commonNames.IsSubsetOf(options.Select(option => option.Name)))
        {
            page.Add("It takes the [common options](#common-options).");
            options = options.ExceptBy(commonNames, option => option.Name);
        }
        page.AddTable(["argument or option", "meaning"], command.Arguments.Select(Row).Concat(options.Select(Row)));
    }

    private static string[] Row(Option option) =>
        [
            Code(CommandHelp.Syntax(option)),
            ReferencePage.Prose(CommandHelp.Describe(option)) + (option.Required ? " (required)" : ""),
        ];

    private static string[] Row(Argument argument)
    {
        var choices = argument.GetCompletions(CompletionContext.Empty).Select(choice => choice.Label);
        var syntax = string.Join('|', choices.DefaultIfEmpty(argument.Name));
        if (argument.Arity.MaximumNumberOfValues > 1)
            syntax += "...";
        if (argument.Arity.MinimumNumberOfValues == 0)
            syntax = $"[{syntax}]";
        var meaning = argument.Description ?? "";
        if (argument.HasDefaultValue && argument.GetDefaultValue() is string { Length: > 0 } value)
            meaning += $" [default: {value}]";
        return [Code(syntax), ReferencePage.Prose(meaning)];
    }

    /// <summary>
    /// Between backticks in a table, GitHub needs a bar to be escaped, but docfx would show the backslash.
    /// </summary>
    private static string Code(string text) =>
        text.Contains('|') ? $"<code>{ReferencePage.Prose(text)}</code>" : $"`{text}`";
}
