using System.Xml.Linq;
using Mono.Cecil;
using Mono.Cecil.Cil;

namespace TiKvActors.Repository.Tests;

/// <summary>The compiler's output for a project: its methods, and its documentation comments.</summary>
internal sealed class CompiledProject(string assembly)
{
    public static IReadOnlyList<CompiledProject> All { get; } =
    [
        .. Directory
            .GetFiles(AppContext.BaseDirectory, "TiKvActors.*.dll")
            .Append(TkvProcess.Program)
            .Select(file => new CompiledProject(file)),
    ];

    /// <summary>The instructions that load a string literal.</summary>
    public IReadOnlyList<(MethodDefinition Method, Instruction Load, string Text)> Literals { get; } =
    [
        .. from type in ModuleDefinition.ReadModule(assembly, new() { InMemory = true }).GetTypes()
        from method in type.Methods
        where method.HasBody
        from instruction in method.Body.Instructions
        where instruction.OpCode == OpCodes.Ldstr
        select (method, instruction, (string)instruction.Operand),
    ];

    /// <summary>The documentation comments, each with the id of its member, such as <c>M:Type.Method(…)</c>.</summary>
    public IReadOnlyList<(string Member, XElement Xml)> Comments { get; } =
    [
        .. from member in XDocument.Load(Path.ChangeExtension(assembly, "xml")).Descendants("member")
        select (member.Attribute("name")!.Value, member),
    ];

    /// <summary>Returns the text of a comment as one line of Markdown.</summary>
    public static string TextOf(XElement comment)
    {
        var parts = comment
            .DescendantNodes()
            .OfType<XText>()
            .Select(text => text.Parent!.Name == "c" ? $"`{text.Value}`" : text.Value);
        return string.Join(' ', string.Concat(parts).Split('\n', StringSplitOptions.TrimEntries)).Trim();
    }
}
