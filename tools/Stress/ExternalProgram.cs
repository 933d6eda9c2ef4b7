using System.Diagnostics;
using System.Text;
using TiKvActors.Host.Playground;

namespace TiKvActors.Stress;

/// <summary>Runs a short program that must succeed.</summary>
internal static class ExternalProgram
{
    /// <returns>What the program printed.</returns>
    public static string Run(string program, params string[] arguments) =>
        Run(new ProcessStartInfo(program, arguments));

    /// <returns>What the program printed.</returns>
    public static string Run(ProcessStartInfo info)
    {
        using var process = ChildProcess.Start(info);
        var errors = new StringBuilder();
        process.ErrorDataReceived += (_, line) => errors.AppendLine(line.Data);
        process.BeginErrorReadLine();
        var output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        return process.ExitCode == 0
            ? output
            : throw new InvalidOperationException(
                $"{info.FileName} {string.Join(' ', info.ArgumentList)}: {errors}{output}"
            );
    }
}
