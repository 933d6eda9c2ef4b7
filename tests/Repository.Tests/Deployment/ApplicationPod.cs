namespace TiKvActors.Repository.Tests.Deployment;

/// <summary>
/// A client in its own pod, which commits one key after the other. It ends at the first transaction that fails.
/// </summary>
internal sealed class ApplicationPod : IAsyncDisposable
{
    private static readonly TimeSpan _rateLimiter = TimeSpan.FromMilliseconds(100);

    private readonly HelmRelease _release;
    private readonly Container _client;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _writing;
    private int _written;

    public ApplicationPod(HelmRelease release)
    {
        _release = release;
        var endpoints = string.Join(',', Enumerable.Range(0, 3).Select(pod => $"{release.HostOf(pod)}:2379"));
        var spec = release[0].Spec with { Name = "application", Host = release.Engine.TakeHost() };
        _client = release.Engine.Launch(spec, ["tkv", "txn", "shell", "--endpoint", endpoints]);
        _writing = Task.Run(WriteAsync);
    }

    public async Task ProgressAsync()
    {
        var goal = Volatile.Read(ref _written) + 5;
        await Eventually.TrueAsync(
            () => Volatile.Read(ref _written) >= goal || _writing.IsFaulted,
            "the application writes"
        );
        if (_writing.IsFaulted)
            await _writing;
    }

    /// <summary>Stops writing, and checks that every key is there.</summary>
    /// <param name="pod">A running pod, in which the keys are read.</param>
    public async Task EndAsync(int pod = 0)
    {
        await ProgressAsync();
        await _stop.CancelAsync();
        await _writing;
        Assert.Equal(
            Enumerable.Range(0, _written).Select(KeyOf),
            (await _release.ExecAsync(pod, "tkv txn scan --keys-only")).Split('\n')
        );
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAny(_writing);
        _stop.Dispose();
    }

    private static string KeyOf(int number) => $"key{number:D5}";

    private async Task WriteAsync()
    {
        using var timer = new PeriodicTimer(_rateLimiter);
        while (!_stop.IsCancellationRequested && await timer.WaitForNextTickAsync())
        {
            var key = KeyOf(_written);
            await _client.Process.TypeAsync($"insert {key} value\nget {key}");
            await ContainerEngine.PrintsAsync(_client, $"{key}\tvalue");
            Interlocked.Increment(ref _written);
        }
    }
}
