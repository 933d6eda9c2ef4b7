using System.Diagnostics;

namespace TiKvActors.ClusterSupport;

/// <summary>Runs other programs in the root of the repository.</summary>
internal static class Programs
{
    /// <summary>Runs a command that must succeed, and returns its output.</summary>
    public static async Task<string> RunAsync(params string[] command)
    {
        var (exitCode, output, error) = await TryAsync(command);
        Assert.True(exitCode == 0, $"{string.Join(' ', command)}: exit status {exitCode}: {output}{error}");
        return output;
    }

    public static async Task<(int ExitCode, string Output, string Error)> TryAsync(params string[] command)
    {
        using var process = Process.Start(
            new ProcessStartInfo(command[0], command[1..])
            {
                WorkingDirectory = Checkout.Root,
                RedirectStandardOutput = true,
                RedirectStandardError = true,
            }
        )!;
        var texts = await Task.WhenAll(process.StandardOutput.ReadToEndAsync(), process.StandardError.ReadToEndAsync());
        await process.WaitForExitAsync();
        return (process.ExitCode, texts[0], texts[1]);
    }

    /// <returns>Null if the program is on the PATH.</returns>
    public static string? WhyMissing(string program) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "")
            .Split(Path.PathSeparator)
            .Any(f => File.Exists(Path.Combine(f, program)))
            ? null
            : $"{program} is not on the PATH";
}

/// <summary>A test that is skipped without a program.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class ProgramFactAttribute : FactAttribute
{
    public ProgramFactAttribute(string program) => Skip = Programs.WhyMissing(program);
}

/// <summary>A test that is skipped without a program, and on machines without network namespaces.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class ContainerFactAttribute : FactAttribute
{
    public ContainerFactAttribute(string program) => Skip = Programs.WhyMissing(program) ?? TapNetwork.Unavailable;
}
