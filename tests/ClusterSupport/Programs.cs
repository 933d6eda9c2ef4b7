using System.CommandLine;
using System.Diagnostics;
using System.Text;
using TiKvActors.Host.Commands;
using TiKvActors.Host.Playground;

namespace TiKvActors.ClusterSupport;

/// <summary>Runs programs to their end. <see cref="TestProcess"/> is for those that keep running.</summary>
internal static class Programs
{
    /// <summary>Just below the time after which <see cref="WatchdogAttribute"/> declares that a test hangs.</summary>
    private static readonly TimeSpan _timeout = WatchdogAttribute.Limit - TimeSpan.FromMinutes(1);

    /// <summary>Runs a command that must succeed, and returns its output.</summary>
    public static Task<string> RunAsync(params string[] command) => RunAsync(command, Checkout.Root);

    public static async Task<string> RunAsync(string[] command, string directory)
    {
        var (exitCode, output, error) = await TryAsync(command, directory);
        if (exitCode != 0)
            throw new InvalidOperationException(
                $"{string.Join(' ', command)}: exit status {exitCode}: {output}{error}"
            );
        return output;
    }

    /// <summary>Blocks until a command has succeeded, for constructors.</summary>
    public static string Run(string[] command, string? directory = null) =>
        Task.Run(() => RunAsync(command, directory ?? Checkout.Root)).GetAwaiter().GetResult();

    public static Task<(int ExitCode, string Output, string Error)> TryAsync(params string[] command) =>
        TryAsync(command, Checkout.Root);

    public static async Task<(int ExitCode, string Output, string Error)> TryAsync(string[] command, string directory)
    {
        using var process = ChildProcess.Start(
            new ProcessStartInfo(command[0], command[1..])
            {
                WorkingDirectory = directory,
                StandardOutputEncoding = Encoding.UTF8,
                StandardErrorEncoding = Encoding.UTF8,
            }
        );
        process.StandardInput.Close();
        var output = process.StandardOutput.ReadToEndAsync();
        var error = process.StandardError.ReadToEndAsync();
        try
        {
            await process.WaitForExitAsync().WaitAsync(_timeout);
        }
        catch (TimeoutException)
        {
            process.Kill(entireProcessTree: true);
            throw new TimeoutException($"{command[0]} was killed after {_timeout}: {await output}{await error}");
        }

        return (process.ExitCode, await output, await error);
    }

    /// <summary>Runs a command of <c>tkv</c> within this process, which saves the start of another one.</summary>
    public static async Task<(int ExitCode, string Output, string Error)> TryTkvAsync(params string[] arguments)
    {
        using var output = new StringWriter();
        using var error = new StringWriter();
        var exitCode = await Tkv.RunAsync(arguments, new InvocationConfiguration { Output = output, Error = error });
        return (exitCode, output.ToString(), error.ToString());
    }

    /// <summary>Runs a command of <c>tkv</c> within this process, and checks its exit status.</summary>
    public static async Task<(string Output, string Error)> RunTkvAsync(int exitCode, params string[] arguments)
    {
        var (actual, output, error) = await TryTkvAsync(arguments);
        Assert.True(actual == exitCode, $"{string.Join(' ', arguments)}: exit status {actual}: {output}{error}");
        return (output, error);
    }

    /// <returns>Null if the program is not on the PATH.</returns>
    public static string? Find(string program) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "")
            .Split(Path.PathSeparator)
            .Select(folder => Path.Combine(folder, OperatingSystem.IsWindows() ? $"{program}.exe" : program))
            .FirstOrDefault(File.Exists);
}
