using System.Diagnostics;
using System.Reflection;

namespace TiKvActors.Host.Playground;

/// <summary>Starts a .NET program as a child process whose standard streams are pipes.</summary>
internal static class ChildProcess
{
    /// <param name="assembly">The assembly with the program's entry point.</param>
    /// <param name="environment">Variables in addition to those of this process.</param>
    public static Process Start(
        Assembly assembly,
        IEnumerable<string> arguments,
        IEnumerable<KeyValuePair<string, string>>? environment = null
    )
    {
        var program = assembly.Location;
        var info =
            Environment.ProcessPath is { } path
            && Path.GetFileNameWithoutExtension(path) == Path.GetFileNameWithoutExtension(program)
                ? new ProcessStartInfo(path)
                : new ProcessStartInfo(
                    Environment.ProcessPath is { } host && Path.GetFileNameWithoutExtension(host) == "dotnet"
                        ? host
                        : "dotnet"
                )
                {
                    ArgumentList = { program },
                };
        info.RedirectStandardInput = true;
        info.RedirectStandardOutput = true;
        info.RedirectStandardError = true;
        foreach (var argument in arguments)
            info.ArgumentList.Add(argument);
        foreach (var (name, value) in environment ?? [])
            info.Environment[name] = value;
        return Process.Start(info)!;
    }

    /// <summary>Sends a Unix signal, such as TERM.</summary>
    public static async Task SignalAsync(Process process, string signal)
    {
        // .NET would look for a program without a path in the working directory first.
        using var kill = Process.Start("/bin/sh", ["-c", $"kill -{signal} {process.Id}"]);
        await kill.WaitForExitAsync();
    }
}
