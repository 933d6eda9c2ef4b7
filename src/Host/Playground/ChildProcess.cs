using System.Diagnostics;

namespace TiKvActors.Host.Playground;

/// <summary>Starts child processes whose standard streams are pipes.</summary>
internal static class ChildProcess
{
    /// <param name="environment">Variables in addition to those of this process.</param>
    public static Process Start(ProcessStartInfo info, IEnumerable<KeyValuePair<string, string>>? environment = null)
    {
        info.RedirectStandardInput = true;
        info.RedirectStandardOutput = true;
        info.RedirectStandardError = true;
        foreach (var (name, value) in environment ?? [])
            info.Environment[name] = value;
        return Process.Start(info)!;
    }

    /// <summary>Starts a .NET program, with the executable of this process if that can run it.</summary>
    public static Process Start(
        string assemblyFile,
        IEnumerable<string> arguments,
        IEnumerable<KeyValuePair<string, string>>? environment = null
    )
    {
        var executable = Environment.ProcessPath ?? "dotnet";
        var name = Path.GetFileNameWithoutExtension(executable);
        if (name == Path.GetFileNameWithoutExtension(assemblyFile))
            return Start(new ProcessStartInfo(executable, arguments), environment);
        var dotnet = name == "dotnet" ? executable : "dotnet";
        return Start(new ProcessStartInfo(dotnet, [assemblyFile, .. arguments]), environment);
    }

    /// <summary>Sends a Unix signal, such as TERM.</summary>
    public static async Task SignalAsync(Process process, string signal)
    {
        // .NET would look for a program without a path in the working directory first.
        using var kill = Process.Start("/bin/sh", ["-c", $"kill -{signal} {process.Id}"]);
        await kill.WaitForExitAsync();
    }
}
