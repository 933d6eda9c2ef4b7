using System.Diagnostics;

namespace TiKvActors.ClusterSupport;

/// <summary>A <c>tkv</c> command that runs in a separate process, usually a server.</summary>
public class TkvProcess : TestProcess
{
    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <param name="within">
    /// A command that executes the command after it in the same process, such as <c>ip netns exec</c>.
    /// </param>
    public TkvProcess(string arguments, IReadOnlyDictionary<string, string>? environment = null, string? within = null)
        : base(Parse($"{within} dotnet \"{Program}\" {arguments}"), environment) { }

    /// <param name="command">A command that ends up as <c>tkv</c> in the same process.</param>
    public TkvProcess(string[] command, string? directory = null)
        : base(command, directory: directory) { }

    public static string Program { get; } = Path.Combine(AppContext.BaseDirectory, "tkv.dll");

    /// <summary>Completes when the process serves clients. Fails if the process ends before that.</summary>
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

    protected override void OnLine(string? line, bool isError)
    {
        base.OnLine(line, isError);
        if (line is null)
            _ready.TrySetException(new InvalidOperationException("it ended"));
        else if (line.StartsWith("ready in", StringComparison.Ordinal))
            _ready.TrySetResult();
    }

    private static ProcessStartInfo Parse(string commandLine)
    {
        var parts = commandLine.TrimStart().Split(' ', 2);
        return new ProcessStartInfo(parts[0], parts[1]);
    }
}
