using System.ComponentModel;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Playground;

/// <summary>Runs the user's <c>tidb-server</c> beside a playground, on loopback.</summary>
/// <param name="directory">Gets TiDB's log, settings and temporary files. Its data is in the cluster.</param>
/// <param name="config">The text of TiDB's configuration file.</param>
internal sealed class TidbProcess(string program, string directory, int portOffset, string config) : IAsyncDisposable
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan _stopTimeout = TimeSpan.FromSeconds(20);

    private Process? _process;
    private Task<string>? _output;

    public int Port => 4000 + portOffset;

    public string LogFile => Path.Combine(directory, "tidb.log");

    private int StatusPort => 10080 + portOffset;

    /// <summary>Checks the ports, so that another server is not taken for this one.</summary>
    /// <exception cref="CommandException">A port is in use.</exception>
    public void CheckPorts()
    {
        foreach (var port in new[] { Port, StatusPort })
        {
            try
            {
                using var listener = new TcpListener(IPAddress.Loopback, port);
                listener.Start();
            }
            catch (Exception e) when (e is SocketException or ArgumentOutOfRangeException)
            {
                throw new CommandException(
                    ExitCode.Failed,
                    $"TiDB cannot use port {port}: stop what uses it, or choose a --port-offset"
                );
            }
        }
    }

    /// <summary>Starts TiDB, and waits until it accepts connections.</summary>
    /// <exception cref="CommandException">TiDB can't be started, or has ended.</exception>
    public async Task StartAsync(string endpoints, CancellationToken cancellation)
    {
        Directory.CreateDirectory(directory);
        await File.WriteAllTextAsync(Path.Combine(directory, "tidb.toml"), config, cancellation);
        var arguments =
            $"-store tikv -path {endpoints} -host {PlaygroundAddress.Host} -P {Port} -status-host "
            + $"{PlaygroundAddress.Host} -status {StatusPort} -socket= -temp-dir temp -log-file tidb.log "
            + "-config tidb.toml";
        try
        {
            _process = ChildProcess.Start(new ProcessStartInfo(program, arguments) { WorkingDirectory = directory });
        }
        catch (Win32Exception e)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"{program} cannot be started: {new Win32Exception(e.NativeErrorCode).Message}"
            );
        }

        _process.BeginOutputReadLine();
        _output = _process.StandardError.ReadToEndAsync(CancellationToken.None);
        while (!await IsListeningAsync(cancellation))
        {
            if (_process.HasExited)
                throw new CommandException(ExitCode.Failed, await EndedAsync(cancellation));
            await Task.Delay(_pollInterval, cancellation);
        }
    }

    /// <summary>
    /// Waits until TiDB has ended, and describes how. It quotes the log, which a temporary playground removes.
    /// </summary>
    public async Task<string> EndedAsync(CancellationToken cancellation)
    {
        await _process!.WaitForExitAsync(cancellation);
        string? reason = null;
        if ((await _output!).Split('\n')[0] is { Length: > 0 } printed)
            reason = printed;
        else if (File.Exists(LogFile))
            reason = File.ReadLines(LogFile).LastOrDefault(line => line.Contains("[FATAL]"))?.Split(" [stack=")[0];
        return $"TiDB has ended with exit code {_process.ExitCode}{(reason is null ? "" : $": {reason}")}";
    }

    /// <summary>
    /// Lets TiDB release its leases while the cluster runs. Otherwise its next start would wait for them to expire.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        using var process = _process;
        if (process is not { HasExited: false })
            return;
        var ended = process.WaitForExitAsync();
        if (!OperatingSystem.IsWindows())
            await ChildProcess.SignalAsync(process, "TERM");
        if (OperatingSystem.IsWindows() || await Task.WhenAny(ended, Task.Delay(_stopTimeout)) != ended)
            process.Kill();
        await ended;
    }

    private async Task<bool> IsListeningAsync(CancellationToken cancellation)
    {
        try
        {
            using var client = new TcpClient();
            await client.ConnectAsync(IPAddress.Loopback, Port, cancellation);
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
