using System.Diagnostics;

namespace TiKvActors.ClusterSupport;

/// <summary>A <c>tkv</c> command that runs in a separate process, usually a server.</summary>
internal class TkvProcess : IAsyncDisposable
{
    private static readonly TimeSpan _patience = TimeSpan.FromSeconds(90);

    private readonly Process _process;
    private readonly List<string> _output = [];
    private readonly TaskCompletionSource<string> _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <param name="within">
    /// A command that executes the command after it in the same process, such as <c>ip netns exec</c>.
    /// </param>
    public TkvProcess(string arguments, IReadOnlyDictionary<string, string>? environment = null, string? within = null)
        : this(StartOf(arguments, environment, within)) { }

    /// <param name="start">A command that ends up as <c>tkv</c> in the same process.</param>
    public TkvProcess(ProcessStartInfo start)
    {
        start.RedirectStandardOutput = start.RedirectStandardError = start.RedirectStandardInput = true;
        _process = new Process { StartInfo = start };
        _process.OutputDataReceived += (_, line) => Seen(line.Data);
        _process.ErrorDataReceived += (_, line) => Seen(line.Data);
        _process.Start();
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public static string Program { get; } = Path.Combine(AppContext.BaseDirectory, "tkv.dll");

    public int Id => _process.Id;

    public bool HasExited => _process.HasExited;

    public string Output
    {
        get
        {
            lock (_output)
                return string.Join('\n', _output);
        }
    }

    /// <summary>
    /// Completes when the process serves clients. Fails if the process ends before that; <see cref="Output"/> then says
    /// why.
    /// </summary>
    public Task Ready => _ready.Task;

    /// <summary>Waits until the process serves clients. If it doesn't in time, it is killed.</summary>
    public async Task ReadyAsync()
    {
        try
        {
            await _ready.Task.WaitAsync(_patience);
        }
        catch (Exception e)
        {
            await KillAsync();
            throw new InvalidOperationException($"it did not become ready:\n{Output}", e);
        }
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
        await _process.WaitForExitAsync().WaitAsync(_patience);
    }

    /// <summary>Sends SIGTERM, and returns the exit status.</summary>
    public async Task<int> TerminateAsync()
    {
        await SignalAsync("TERM");
        return await ExitAsync();
    }

    public async Task SignalAsync(string signal)
    {
        using var kill = Process.Start("kill", $"-{signal} {_process.Id}");
        await kill.WaitForExitAsync();
    }

    public async Task<int> ExitAsync()
    {
        await _process.WaitForExitAsync().WaitAsync(_patience);
        return _process.ExitCode;
    }

    public async ValueTask DisposeAsync()
    {
        if (!_process.HasExited)
            await KillAsync();
        _process.Dispose();
    }

    private static ProcessStartInfo StartOf(
        string arguments,
        IReadOnlyDictionary<string, string>? environment,
        string? within
    )
    {
        var (program, before) = within?.Split(' ', 2) is [var first, var rest]
            ? (first, $"{rest} dotnet ")
            : ("dotnet", "");
        var start = new ProcessStartInfo(program, $"{before}\"{Program}\" {arguments}");
        foreach (var (name, value) in environment ?? new Dictionary<string, string>())
            start.Environment[name] = value;
        return start;
    }

    private void Seen(string? line)
    {
        if (line == null)
        {
            _ready.TrySetException(new InvalidOperationException("it ended"));
            return;
        }

        lock (_output)
            _output.Add(line);
        if (line.StartsWith("ready in", StringComparison.Ordinal))
            _ready.TrySetResult(line);
    }
}
