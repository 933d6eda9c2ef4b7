using System.Collections.Concurrent;
using System.Diagnostics;
using TiKvActors.Host.Playground;

namespace TiKvActors.ClusterSupport;

/// <summary>A program that runs beside a test. Its output is recorded, and disposal kills it.</summary>
public class TestProcess : IAsyncDisposable
{
    protected static readonly TimeSpan Timeout = TimeSpan.FromSeconds(90);

    private readonly Process _process;
    private readonly ConcurrentQueue<(string Text, bool IsError)> _lines = new();

    public TestProcess(
        string[] command,
        IReadOnlyDictionary<string, string>? environment = null,
        string? directory = null
    )
        : this(new ProcessStartInfo(command[0], command[1..]) { WorkingDirectory = directory }, environment) { }

    protected TestProcess(ProcessStartInfo start, IReadOnlyDictionary<string, string>? environment)
    {
        _process = ChildProcess.Start(start, environment);
        _process.OutputDataReceived += (_, line) => OnLine(line.Data, isError: false);
        _process.ErrorDataReceived += (_, line) => OnLine(line.Data, isError: true);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public int Id => _process.Id;

    public bool HasExited => _process.HasExited;

    /// <summary>
    /// What has been read from both streams so far. Either can lag behind the other, so use
    /// <see cref="PrintsAsync"/> to expect a line from a running process.
    /// </summary>
    public string Output => string.Join('\n', _lines.Select(line => line.Text));

    /// <summary>The lines of the standard output alone.</summary>
    public List<string> Lines => [.. _lines.Where(line => !line.IsError).Select(line => line.Text)];

    public Task PrintsAsync(string text) =>
        Eventually.TrueAsync(() => Output.Contains(text), () => $"\"{text}\" in:\n{Output}");

    public Task SignalAsync(string signal)
    {
        Needs.Unix("signals");
        return ChildProcess.SignalAsync(_process, signal);
    }

    /// <summary>Writes a line to the standard input of the process.</summary>
    public async Task TypeAsync(string line)
    {
        await _process.StandardInput.WriteLineAsync(line);
        await _process.StandardInput.FlushAsync();
    }

    /// <summary>Closes the standard input of the process.</summary>
    public void EndInput() => _process.StandardInput.Close();

    /// <summary>Sends SIGKILL: the process can't flush or close anything.</summary>
    public async Task KillAsync()
    {
        _process.Kill();
        await _process.WaitForExitAsync().WaitAsync(Timeout);
    }

    /// <summary>Sends SIGTERM, and returns the exit status.</summary>
    public async Task<int> TerminateAsync()
    {
        await SignalAsync("TERM");
        return await ExitAsync();
    }

    public async Task<int> ExitAsync()
    {
        try
        {
            await _process.WaitForExitAsync().WaitAsync(Timeout);
            return _process.ExitCode;
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException($"The process has not exited. Its output:\n{Output}", e);
        }
    }

    public virtual async ValueTask DisposeAsync()
    {
        if (!_process.HasExited)
            await KillAsync();
        _process.Dispose();
        GC.SuppressFinalize(this);
    }

    /// <param name="line">Null at the end of a stream.</param>
    protected virtual void OnLine(string? line, bool isError)
    {
        if (line is not null)
            _lines.Enqueue((line, isError));
    }
}
