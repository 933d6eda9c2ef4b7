using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Watches the registers or accounts of a check, and records the updates for <see cref="WatchChecker"/>.
/// </summary>
internal sealed class CheckWatcher : IAsyncDisposable
{
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(2);
    private static readonly KeyRange _range = new("", RotaLoad.Key(0));

    private readonly TikvClient _client;
    private readonly WatchOptions _options;
    private readonly List<WatchUpdate> _updates = [];
    private readonly CancellationTokenSource _end = new();
    private readonly Task _running;

    public CheckWatcher(ProcessCluster cluster, WatchOptions options)
    {
        _client = new TikvClient(cluster.Endpoints, new TikvClientOptions { Tls = cluster.Tls });
        _options = options;
        _running = RunAsync();
    }

    private List<WatchUpdate> Updates
    {
        get
        {
            lock (_updates)
                return [.. _updates];
        }
    }

    /// <summary>Waits until the watch has caught up after the last write.</summary>
    /// <returns>What is wrong with its updates; null if nothing is.</returns>
    public async Task<string?> CheckAsync(IReadOnlyList<HistoryOperation> history, CancellationToken cancellation)
    {
        using var snapshot = await _client.Transactions.SnapshotAsync(cancellation);
        var pairs = await (_options.Raw ? (IKeyReader)_client.Raw : snapshot)
            .ScanAsync(_range, null, cancellation)
            .ToListAsync(cancellation);
        for (var waited = System.Diagnostics.Stopwatch.StartNew(); ; await Task.Delay(100, cancellation))
        {
            var updates = Updates;
            if (_running.Exception is { } failure)
                return $"the watch has failed: {failure.GetBaseException().Message}";
            if (
                (_options.Raw || updates.LastOrDefault()?.Cursor?.Timestamp >= snapshot.Timestamp)
                && WatchChecker.EndsWith(updates, pairs)
            )
                return WatchChecker.FindProblem(updates, _options, history);
            if (waited.Elapsed > _timeout)
                return $"the watch has not reached the stored values; its last update is {updates.LastOrDefault()}";
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _client.DisposeAsync();
    }

    private async Task RunAsync()
    {
        await foreach (var update in _client.WatchAsync(_range, _options, _end.Token))
        {
            lock (_updates)
                _updates.Add(update);
        }
    }
}
