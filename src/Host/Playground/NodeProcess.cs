using System.Diagnostics;
using System.Globalization;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Playground;

/// <summary>
/// Runs one store of a playground in its own process (<c>tkv playground-node</c>), which can also be killed, paused and
/// resumed. The process executes the lines on its standard input. It exits when that is closed, which also happens when
/// this process exits in any way.
/// </summary>
/// <param name="root">The directory with the data of all stores.</param>
/// <param name="messages">
/// Receives the output of the process except for responses, and a message if it ends unexpectedly. Called on any
/// thread.
/// </param>
internal sealed class NodeProcess(int number, string root, PlaygroundOptions options, Action<string> messages)
    : IPlaygroundNode,
        IDisposable
{
    /// <summary>
    /// How long an orderly stop may take before the process is killed. The store may wait for transactions
    /// (tikv.txn.drain-timeout).
    /// </summary>
    private static readonly TimeSpan _stopTimeout = TimeSpan.FromSeconds(60);

    private readonly SemaphoreSlim _requestLock = new(1);
    private Child? _child;

    public int Number => number;

    public string Endpoint => PlaygroundAddress.Of(number, options);

    /// <summary>host:port of PD's gRPC port. PD is served there only if the node may run PD.</summary>
    public string PdAddress => PlaygroundAddress.GrpcOf(number, options).PdAddress;

    /// <summary>host:port of the store's gRPC port, as PD reports it.</summary>
    public string StoreAddress => PlaygroundAddress.GrpcOf(number, options).StoreAddress;

    public bool IsRunning => _child is { HasEnded: false };

    public int? ProcessId => _child?.Process.Id;

    public bool IsPaused { get; private set; }

    /// <summary>Variables that the process gets at its next start, in addition to those of this process.</summary>
    public IReadOnlyDictionary<string, string>? Environment { get; set; }

    /// <summary>The assembly that the process runs at its next start. The upgrade check sets an earlier one.</summary>
    public string Program { get; set; } = typeof(NodeProcess).Assembly.Location;

    /// <returns>Completes when the engines are open.</returns>
    /// <exception cref="CommandException">The process ended instead; the message is what it printed.</exception>
    public async Task StartAsync()
    {
        // The process reports its start like a response: no other caller may take it for its own.
        await _requestLock.WaitAsync();
        try
        {
            if (IsRunning)
                return;
            var before = _child;
            _child = new Child(number, ChildProcess.Start(Program, Arguments(), Environment), messages);
            before?.Dispose();
            await _child.AnswerAsync();
        }
        finally
        {
            _requestLock.Release();
        }
    }

    public Task ClientsServedAsync() => AskAsync(NodeProcessMain.ClientsServed);

    public async Task<string> MissingAsync() =>
        IsRunning ? await AskAsync(NodeProcessMain.Missing) : "it is not running";

    /// <summary>Stops the process in an orderly way. If it doesn't end in time, it is killed.</summary>
    public async Task StopAsync(bool transfersLeaders = true)
    {
        if (_child is not { HasEnded: false } child)
            return;
        if (IsPaused)
            await ResumeAsync();
        child.IsEndExpected = true;
        await child.WriteLineAsync(transfersLeaders ? NodeProcessMain.Stop : NodeProcessMain.StopImmediately);
        try
        {
            await child.Process.WaitForExitAsync().WaitAsync(_stopTimeout);
        }
        catch (TimeoutException)
        {
            messages(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"node {number} did not stop within {_stopTimeout.TotalSeconds:0} s: "
                        + $"killing process {child.Process.Id}"
                )
            );
            await KillAsync();
        }
    }

    /// <summary>Kills the process with SIGKILL: nothing is flushed or closed.</summary>
    public async Task KillAsync()
    {
        if (_child is not { } child)
            return;
        child.IsEndExpected = true;
        child.Process.Kill();
        await child.Process.WaitForExitAsync();
        IsPaused = false;
    }

    /// <summary>Pauses the process with SIGSTOP. Its connections stay open until <see cref="ResumeAsync"/>.</summary>
    public async Task PauseAsync()
    {
        await SignalAsync("STOP");
        IsPaused = true;
    }

    public async Task ResumeAsync()
    {
        await SignalAsync("CONT");
        IsPaused = false;
    }

    /// <summary>Sends a line to the process and returns its response.</summary>
    /// <exception cref="CommandException">The process refused the command or ended.</exception>
    public async Task<string> AskAsync(string line)
    {
        await _requestLock.WaitAsync();
        try
        {
            if (_child is not { HasEnded: false } child)
                throw new CommandException(ExitCode.Failed, $"node {number} is not running");
            await child.WriteLineAsync(line);
            return await child.AnswerAsync();
        }
        finally
        {
            _requestLock.Release();
        }
    }

    public void Dispose()
    {
        _child?.Dispose();
        _requestLock.Dispose();
    }

    private async Task SignalAsync(string signal)
    {
        if (_child is not { HasEnded: false } child)
            throw new CommandException(ExitCode.Failed, $"node {number} is not running");
        await ChildProcess.SignalAsync(child.Process, signal);
    }

    private IEnumerable<string> Arguments()
    {
        yield return "playground-node";
        yield return "--number";
        yield return number.ToString(CultureInfo.InvariantCulture);
        yield return "--stores";
        yield return options.Stores.ToString(CultureInfo.InvariantCulture);
        yield return "--pds";
        yield return options.Pds.ToString(CultureInfo.InvariantCulture);
        yield return "--port-offset";
        yield return options.PortOffset.ToString(CultureInfo.InvariantCulture);
        foreach (var port in options.PublicPorts)
        {
            yield return "--public-port";
            yield return port.ToString(CultureInfo.InvariantCulture);
        }

        if (options.Sites is { } sites)
            yield return $"--sites={sites.Text}";
        if (options.HasManagement)
            yield return "--management";
        if (options.IsDemo)
            yield return "--demo";
        if (!options.HasGrpc)
            yield return "--no-grpc";
        yield return "--data";
        yield return root;
        if (options.ConfigFile is { } config)
        {
            yield return "--config";
            yield return config;
        }

        foreach (var setting in options.Settings)
        {
            yield return "--set";
            yield return setting;
        }

        if (options.ApiMode is not { } mode)
            yield break;
        yield return "--api";
        yield return mode;
    }

    /// <summary>One run of the process, from start to end.</summary>
    private sealed class Child : IDisposable
    {
        private const int KeptErrorLines = 20;

        private readonly int _number;
        private readonly Action<string> _messages;
        private readonly Lock _gate = new();
        private readonly Queue<string> _errors = [];
        private readonly SemaphoreSlim _inputLock = new(1);
        private TaskCompletionSource<string> _response = NewResponse();
        private bool _isServing;

        public Child(int number, Process process, Action<string> messages)
        {
            _number = number;
            Process = process;
            _messages = messages;
            process.OutputDataReceived += (_, line) => OnOutput(line.Data);
            process.ErrorDataReceived += (_, line) => OnError(line.Data);
            process.Exited += (_, _) => OnExit();
            process.EnableRaisingEvents = true;
            process.BeginOutputReadLine();
            process.BeginErrorReadLine();
        }

        public Process Process { get; }

        public bool HasEnded => Process.HasExited;

        public bool IsEndExpected { get; set; }

        public async Task WriteLineAsync(string line)
        {
            await _inputLock.WaitAsync();
            try
            {
                await Process.StandardInput.WriteAsync(line + "\n");
                await Process.StandardInput.FlushAsync();
            }
            catch (IOException) when (Process.HasExited)
            {
                // OnExit completes the response.
            }
            finally
            {
                _inputLock.Release();
            }
        }

        /// <summary>Returns the next response, which may be a refusal, and then prepares for another one.</summary>
        public async Task<string> AnswerAsync()
        {
            try
            {
                return await _response.Task;
            }
            finally
            {
                lock (_gate)
                    _response = NewResponse();
            }
        }

        public void Dispose()
        {
            IsEndExpected = true;
            if (!Process.HasExited)
            {
                Process.Kill();
                Process.WaitForExit();
            }

            Process.Dispose();
            _inputLock.Dispose();
        }

        private static TaskCompletionSource<string> NewResponse() =>
            new(TaskCreationOptions.RunContinuationsAsynchronously);

        private void OnOutput(string? line)
        {
            if (line is null)
                return;
            if (line.StartsWith(NodeProcessMain.ResponsePrefix, StringComparison.Ordinal))
                CompleteResponse(a => a.TrySetResult(line[NodeProcessMain.ResponsePrefix.Length..]));
            else if (line.StartsWith(NodeProcessMain.Refusal, StringComparison.Ordinal))
                CompleteResponse(a =>
                    a.TrySetException(new CommandException(ExitCode.Failed, line[NodeProcessMain.Refusal.Length..]))
                );
            else
                _messages($"node {_number}: {line}");
        }

        private void CompleteResponse(Action<TaskCompletionSource<string>> settle)
        {
            lock (_gate)
            {
                _isServing = true;
                settle(_response);
            }
        }

        private void OnError(string? line)
        {
            if (line is null)
                return;
            lock (_gate)
            {
                if (!_isServing)
                {
                    _errors.Enqueue(line);
                    if (_errors.Count > KeptErrorLines)
                        _errors.Dequeue();
                    return;
                }
            }

            _messages($"node {_number}: {line}");
        }

        private void OnExit()
        {
            // Wait for the last lines of output.
            Process.WaitForExit();
            lock (_gate)
            {
                var words = string.Join('\n', _errors);
                if (words.StartsWith("tkv: ", StringComparison.Ordinal))
                    words = words["tkv: ".Length..];
                var text =
                    _isServing || words.Length == 0
                        ? $"node {_number} (process {Process.Id}) ended with exit status {Process.ExitCode}"
                        : words;
                var wasServing = _isServing;
                if (
                    !_response.TrySetException(
                        new CommandException(
                            Process.ExitCode == ExitCode.Done ? ExitCode.Failed : Process.ExitCode,
                            text
                        )
                    ) || (wasServing && !IsEndExpected)
                )
                {
                    // No caller waits for a response, so the message is the only report.
                    if (!IsEndExpected)
                        _messages(text);
                }

                _ = _response.Task.Exception;
            }
        }
    }
}
