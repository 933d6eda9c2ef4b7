namespace TiKvActors.Conformance;

/// <summary>Finds the Linux distribution's Python and its gRPC packages.</summary>
internal static class PythonPackages
{
    /// <summary>
    /// The distribution's interpreter. The first interpreter on the PATH may be another one, which doesn't have the
    /// distribution's packages.
    /// </summary>
    public const string Interpreter = "/usr/bin/python3";

    private static readonly Lazy<string?> _unavailable = new(Find);

    public static string Directory { get; } = Path.Combine(AppContext.BaseDirectory, "python");

    /// <summary>Why Python or the packages can't be used; null if they can.</summary>
    public static string? Unavailable => _unavailable.Value;

    private static string? Find()
    {
        if (File.Exists(Interpreter))
        {
            // Blocks, because test discovery is synchronous.
#pragma warning disable VSTHRD002
            var (exitCode, _, _) = Task.Run(() =>
                    ProgramRun.RunAsync(Directory, Interpreter, "-c", "import grpc, google.protobuf")
                )
                .GetAwaiter()
                .GetResult();
#pragma warning restore VSTHRD002
            if (exitCode == 0)
                return null;
        }

        return $"{Interpreter} has no gRPC: apt-get install python3-grpcio python3-protobuf";
    }
}

/// <summary>A test that needs Python and its packages.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class PythonTheoryAttribute : TheoryAttribute
{
    public PythonTheoryAttribute() => Skip = PythonPackages.Unavailable;
}
