namespace TiKvActors.Conformance;

/// <summary>Finds the Linux distribution's Python and its gRPC packages.</summary>
internal static class PythonPackages
{
    /// <summary>
    /// The distribution's interpreter. The first interpreter on the PATH may be another one, which doesn't have the
    /// distribution's packages. If they are missing, <c>./tkv test</c> unpacks them and provides python3-grpc.
    /// </summary>
    public static string Interpreter { get; } = Programs.Find("python3-grpc") ?? "/usr/bin/python3";

    private static readonly Lazy<string?> _unavailable = new(Find);

    public static string Directory { get; } = Path.Combine(AppContext.BaseDirectory, "python");

    /// <summary>Why Python or the packages can't be used; null if they can.</summary>
    public static string? Unavailable => _unavailable.Value;

    private static string? Find()
    {
        try
        {
            Programs.Run([Interpreter, "-c", "import grpc, google.protobuf"]);
            return null;
        }
        catch (Exception e) when (e is InvalidOperationException or System.ComponentModel.Win32Exception)
        {
            return $"{Interpreter} has no gRPC: apt-get install python3-grpcio python3-protobuf";
        }
    }
}
