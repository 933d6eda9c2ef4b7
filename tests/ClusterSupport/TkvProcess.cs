using System.Diagnostics;

namespace TiKvActors.ClusterSupport;

/// <summary>A <c>tkv</c> command that runs in a separate process, usually a server.</summary>
public class TkvProcess : TestProcess
{
    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>The TMPDIR of the process, which can't delete its temporary files when it is killed.</summary>
    private readonly TemporaryDirectory _temporary;
    private bool _isDisposed;

    /// <param name="within">
    /// A command that executes the command after it in the same process, such as <c>ip netns exec</c>.
    /// </param>
    public TkvProcess(string arguments, IReadOnlyDictionary<string, string>? environment = null, string? within = null)
        : this(Parse(arguments, within), environment, new TemporaryDirectory()) { }

    /// <param name="command">A command that ends up as <c>tkv</c> in the same process.</param>
    public TkvProcess(string[] command, string? directory = null)
        : this(
            new ProcessStartInfo(command[0], command[1..]) { WorkingDirectory = directory },
            environment: null,
            new TemporaryDirectory()
        ) { }

    private TkvProcess(
        ProcessStartInfo start,
        IReadOnlyDictionary<string, string>? environment,
        TemporaryDirectory temporary
    )
        : base(WithTemporaryDirectory(start, temporary), environment) => _temporary = temporary;

    public static string Program { get; } = Path.Combine(AppContext.BaseDirectory, "tkv.dll");

    /// <summary>Completes when the process serves clients. Fails if the process exits before that.</summary>
    public Task Ready => _ready.Task;

    /// <summary>Waits until the process serves clients. If it doesn't in time, it is killed.</summary>
    public async Task ReadyAsync()
    {
        try
        {
            await _ready.Task.WaitAsync(Timeout);
        }
        catch (Exception e)
        {
            await KillAsync();
            throw new InvalidOperationException($"it did not become ready:\n{Output}", e);
        }
    }

    public override async ValueTask DisposeAsync()
    {
        if (_isDisposed)
            return;
        _isDisposed = true;
        await base.DisposeAsync();
        await Eventually.TrueAsync(TryDeleteTemporaryDirectory, $"{_temporary.Path} is deleted");
        GC.SuppressFinalize(this);
    }

    protected override void OnLine(string? line, bool isError)
    {
        base.OnLine(line, isError);
        if (line is null)
            _ready.TrySetException(new InvalidOperationException("it ended"));
        else if (line.StartsWith("ready in", StringComparison.Ordinal))
            _ready.TrySetResult();
    }

    private bool TryDeleteTemporaryDirectory()
    {
        try
        {
            _temporary.Dispose();
            return true;
        }
        catch (IOException)
        {
            // The child processes of a killed playground still write while they shut down.
            return false;
        }
    }

    private static ProcessStartInfo WithTemporaryDirectory(ProcessStartInfo start, TemporaryDirectory temporary)
    {
        start.Environment[OperatingSystem.IsWindows() ? "TMP" : "TMPDIR"] = temporary.Path;
        return start;
    }

    private static ProcessStartInfo Parse(string arguments, string? within)
    {
        if (within is not null)
            Needs.Linux("the tools that run a node");
        var parts = $"{within} dotnet \"{Program}\" {arguments}".TrimStart().Split(' ', 2);
        return new ProcessStartInfo(parts[0], parts[1]);
    }
}
