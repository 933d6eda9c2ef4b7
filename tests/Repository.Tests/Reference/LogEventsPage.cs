using System.Text.RegularExpressions;
using System.Xml.Linq;
using Microsoft.Extensions.Logging;
using Mono.Cecil;
using Mono.Cecil.Cil;

namespace TiKvActors.Repository.Tests.Reference;

/// <summary>
/// Lists the log messages that have a code, with the remarks on their declarations. It reads the compiled methods,
/// because most messages go through Akka's logger, and so have no attribute.
/// </summary>
internal static partial class LogEventsPage
{
    public static ReferencePage Create()
    {
        var page = new ReferencePage("log-events.md", "Log events");
        page.Add(
            """
            The messages of a node begin with a code that doesn't change. In an application, its number is the `EventId`.
            [Monitoring](../operating/monitoring.md#logs) explains the log level, and logs in JSON.
            """
        );
        var rows =
            from project in CompiledProject.All
            from literal in project.Literals
            let message = Message().Match(literal.Text)
            where message.Success
            let code = message.Groups["code"].Value
            let declaration = FindLoggerMessage(literal.Method.DeclaringType, literal.Text)
            let level = declaration.Level ?? LevelOfNextCall(literal.Load)
            orderby code
            select new[]
            {
                code,
                Level().Match(level).Groups[1].Value.ToLowerInvariant(),
                ReferencePage.Prose(message.Groups["text"].Value).Replace("{", "`{").Replace("}", "}`"),
                ReferencePage.Prose(RemarksOn(declaration.Method ?? literal.Method, project) + RemarksInSource(code)),
            };
        page.AddTable(["code", "level", "message", "what to do"], rows.DistinctBy(row => string.Concat(row)));
        return page;
    }

    /// <returns>Nulls if no method declares the message with a <see cref="LoggerMessageAttribute"/>.</returns>
    private static (MethodDefinition? Method, string? Level) FindLoggerMessage(TypeDefinition type, string text)
    {
        var declarations =
            from method in type.Methods
            from attribute in method.CustomAttributes
            where attribute.AttributeType.Name == nameof(LoggerMessageAttribute)
            where text.Equals(attribute.ConstructorArguments[^1].Value)
            select (method, $"{(LogLevel)attribute.ConstructorArguments[^2].Value}");
        return declarations.SingleOrDefault();
    }

    private static string LevelOfNextCall(Instruction load)
    {
        for (var next = load; next is not null; next = next.Next)
        {
            if (next.Operand is MethodReference called && Level().IsMatch(called.Name))
                return called.Name;
        }

        throw new InvalidOperationException($"no call of a logger follows the message {load.Operand}");
    }

    private static string RemarksOn(MethodDefinition method, CompiledProject project) =>
        string.Concat(
            from comment in project.Comments
            where comment.Member.Split('(')[0] == $"M:{method.DeclaringType.FullName}.{method.Name}"
            from remarks in comment.Xml.Elements("remarks")
            select CompiledProject.TextOf(remarks)
        );

    /// <summary>The logging generator replaces the comments of the methods that it implements.</summary>
    private static string RemarksInSource(string code)
    {
        var source = File.ReadAllText(Path.Combine(Checkout.Root, "src/Node/LogMessages.cs")).Replace("///", "");
        var remarks = Regex.Match(
            source,
            $@"(<remarks>(?:(?!<remarks>).)*?</remarks>)\s*\[LoggerMessage\(\s*{code[3..]},",
            RegexOptions.Singleline
        );
        return remarks.Success ? CompiledProject.TextOf(XElement.Parse(remarks.Groups[1].Value)) : "";
    }

    [GeneratedRegex(@"^(?<code>TKA\d{3}) (?<text>.+)")]
    private static partial Regex Message();

    [GeneratedRegex("^(?:Region)?(Debug|Info|Warning|Error|Critical)")]
    private static partial Regex Level();
}
