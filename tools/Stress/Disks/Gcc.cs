namespace TiKvActors.Stress.Disks;

/// <summary>Compiles the C libraries that tests preload into processes, when the first test needs them.</summary>
internal static class Gcc
{
    /// <summary>Why tests can't preload libraries on this machine; null if they can.</summary>
    public static string? Unavailable { get; } =
        OperatingSystem.IsLinux() switch
        {
            false => "libraries are preloaded for tests on Linux only",
            true when !HasGcc() => "the libraries that are preloaded for tests need gcc: apt-get install gcc libc6-dev",
            true => null,
        };

    /// <param name="source">
    /// The name of a source file in the directory of the program. The output is written to the same directory.
    /// </param>
    /// <returns>The path of the output. It is compiled again only if the source is newer.</returns>
    public static string Compile(string source, string name, params string[] options)
    {
        source = Path.Combine(AppContext.BaseDirectory, source);
        name = Path.Combine(AppContext.BaseDirectory, name);
        if (File.Exists(name) && File.GetLastWriteTimeUtc(name) > File.GetLastWriteTimeUtc(source))
            return name;
        // Several test processes may compile it concurrently.
        var unfinished = $"{name}.{Environment.ProcessId}";
        ExternalProgram.Run(
            "gcc",
            ["-O2", "-Wall", "-Wextra", .. options, "-o", unfinished, source, "-ldl", "-lpthread"]
        );
        File.Move(unfinished, name, overwrite: true);
        return name;
    }

    /// <summary>Returns the variables that preload a library. LD_PRELOAD can't hold a path with a space.</summary>
    public static Dictionary<string, string> Preload(string library)
    {
        var searched = $"{Path.GetDirectoryName(library)}:{Environment.GetEnvironmentVariable("LD_LIBRARY_PATH")}";
        return new() { ["LD_PRELOAD"] = Path.GetFileName(library), ["LD_LIBRARY_PATH"] = searched.TrimEnd(':') };
    }

    private static bool HasGcc() =>
        (Environment.GetEnvironmentVariable("PATH") ?? "")
            .Split(':')
            .Any(folder => File.Exists(Path.Combine(folder, "gcc")));
}
