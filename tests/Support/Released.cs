using Google.Protobuf.Reflection;
using TiKvActors.Protocol;

namespace TiKvActors.Support;

/// <summary>
/// What earlier releases store and send. With <c>TKV_RELEASE=1</c>, the tests add this release's, and remove nothing.
/// See "Compatibility" in docs/internals/testing.md.
/// </summary>
internal static class Released
{
    public static bool IsRecording => Environment.GetEnvironmentVariable("TKV_RELEASE") == "1";

    /// <summary>Returns the releases that have a subdirectory in a directory of the repository.</summary>
    public static TheoryData<string> In(string folder)
    {
        var path = Path.Combine(Checkout.Root, folder);
        if (IsRecording)
            Directory.CreateDirectory(Path.Combine(path, ProgramVersion.Current.Release));
        return [.. new DirectoryInfo(path).GetDirectories().Select(d => d.Name).Where(name => char.IsDigit(name[0]))];
    }

    /// <summary>Checks that each line of a file is still among the current ones.</summary>
    public static void AssertKept(string file, IEnumerable<string> current)
    {
        var path = Path.Combine(Checkout.Root, file);
        var released = File.ReadAllLines(path);
        var lost = string.Join('\n', released.Except(current));
        Assert.True(lost.Length == 0, $"Earlier releases rely on these lines of {file}, which have changed:\n{lost}");
        if (IsRecording)
            File.AppendAllText(path, string.Concat(current.Except(released).Select(line => line + "\n")));
    }

    /// <summary>Returns a line for each field, enum value and call of a .proto file.</summary>
    public static IEnumerable<string> SchemaOf(FileDescriptor file) =>
        [
            .. file.MessageTypes.SelectMany(SchemaOf),
            .. file.EnumTypes.SelectMany(SchemaOf),
            .. file.Services.SelectMany(service => service.Methods).Select(Describe),
        ];

    private static IEnumerable<string> SchemaOf(MessageDescriptor message) =>
        [
            .. message.Fields.InFieldNumberOrder().Select(Describe),
            .. message.NestedTypes.SelectMany(SchemaOf),
            .. message.EnumTypes.SelectMany(SchemaOf),
        ];

    private static IEnumerable<string> SchemaOf(EnumDescriptor type) =>
        type.Values.Select(value => FormattableString.Invariant($"{type.FullName}.{value.Name} = {value.Number}"));

    private static string Describe(FieldDescriptor field)
    {
        var type = field.FieldType switch
        {
            FieldType.Message => field.MessageType.FullName,
            FieldType.Enum => field.EnumType.FullName,
            _ => field.FieldType.ToString().ToLowerInvariant(),
        };
        var label = field switch
        {
            { IsRepeated: true } => " repeated",
            { RealContainingOneof: { } oneof } => $" oneof {oneof.Name}",
            { ContainingOneof: not null } => " optional",
            _ => "",
        };
        return $"{field.FullName} = {field.FieldNumber} {type}{label}";
    }

    private static string Describe(MethodDescriptor call) =>
        $"{call.FullName}({(call.IsClientStreaming ? "stream " : "")}{call.InputType.FullName}) "
        + $"{(call.IsServerStreaming ? "stream " : "")}{call.OutputType.FullName}";
}
