using TiKvActors.Client;

namespace TiKvActors.ClusterSupport;

/// <summary>A watch that a test reads step by step. It fails after a minute.</summary>
internal sealed class TestWatch : IAsyncDisposable
{
    private readonly CancellationTokenSource _timeout = new(TimeSpan.FromMinutes(1));
    private readonly IAsyncEnumerator<WatchUpdate> _updates;

    public TestWatch(TikvClient client, WatchOptions? options = null, KeyRange range = default) =>
        _updates = client.WatchAsync(range, options).GetAsyncEnumerator(_timeout.Token);

    /// <summary>The updates with changes that were read.</summary>
    public List<WatchUpdate> Seen { get; } = [];

    public IEnumerable<KeyChange> Changes => Seen.SelectMany(update => update.Changes);

    /// <summary>Starts a watch, and reads up to its first progress mark.</summary>
    public static async Task<TestWatch> BeginAsync(
        TikvClient client,
        WatchOptions? options = null,
        KeyRange range = default
    )
    {
        var watch = new TestWatch(client, options, range);
        await watch.UntilAsync(update => update.Kind == UpdateKind.Progress);
        return watch;
    }

    public static string TextOf(KeyChange change) =>
        $"{change.Kind} {change.Key} {change.Value}{change.EndKey}".TrimEnd()
        + (change.PreviousValue is { } was ? $" was {was}" : "");

    public async Task<WatchUpdate> UntilAsync(Func<WatchUpdate, bool> isLast)
    {
        do
        {
            Assert.True(await _updates.MoveNextAsync());
            if (_updates.Current.Kind == UpdateKind.Changes)
                Seen.Add(_updates.Current);
        } while (!isLast(_updates.Current));
        return _updates.Current;
    }

    /// <summary>Reads up to the present, and returns all changes so far.</summary>
    public async Task<List<string>> CatchUpAsync(TikvClient client)
    {
        var now = await client.Admin.GetTimestampAsync();
        await UntilAsync(update => update.Kind == UpdateKind.Progress && update.Cursor?.Timestamp >= now);
        return [.. Changes.Select(TextOf)];
    }

    public async ValueTask DisposeAsync()
    {
        await _updates.DisposeAsync();
        _timeout.Dispose();
    }
}
