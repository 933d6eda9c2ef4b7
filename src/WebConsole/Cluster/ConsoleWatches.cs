using Microsoft.AspNetCore.Http;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>A change as the console shows it, with only prefixes of its values.</summary>
/// <param name="Millis">The time of its commit or, for raw keys, of its arrival.</param>
internal sealed record KeyChangePreview(long Millis, ChangeKind Kind, byte[] Key, string Value);

/// <summary>The state of a live view. Immutable.</summary>
/// <param name="Latest">The newest change comes first.</param>
/// <param name="BeganMillis">Since when no change is missing, in Unix time; null while the watch starts.</param>
internal sealed record ConsoleWatchState(
    IReadOnlyList<KeyChangePreview> Latest,
    long Count,
    long? BeganMillis,
    string? WaitingFor,
    string? Error
)
{
    /// <summary>Whether an open page has lost an earlier watch, and may have missed changes.</summary>
    public bool HasGap { get; init; }
}

/// <summary>
/// Runs the watches that browsers look at. A watch ends when no browser has asked for it for a while. Thread-safe.
/// </summary>
internal sealed class ConsoleWatches
{
    public const int MaxChanges = 100;

    private const int MaxViews = 16;

    private static readonly TimeSpan _idleTime = TimeSpan.FromSeconds(30);

    private readonly Dictionary<string, View> _views = [];

    /// <summary>
    /// Returns what the watch of a prefix has seen, and starts it if necessary. An error is returned once.
    /// </summary>
    /// <param name="isRefresh">Whether the page is already open. It then keeps the changes that it has shown.</param>
    /// <exception cref="HttpErrorException">There are too many watches.</exception>
    public ConsoleWatchState Read(UserKey prefix, TikvClientOptions options, bool isRefresh)
    {
        lock (_views)
        {
            if (!_views.TryGetValue(prefix.Url, out var view) || view.HasEnded)
            {
                var earlier = isRefresh ? view?.State : null;
                _views.Remove(prefix.Url);
                MakeRoom();
                view = new View(
                    new(earlier?.Latest ?? [], earlier?.Count ?? 0, null, null, null) { HasGap = isRefresh }
                );
                _views[prefix.Url] = view;
                _ = Task.Run(() => view.RunAsync(prefix, options with { Keyspace = prefix.Keyspace }));
            }

            view.End.CancelAfter(view.State.Error is null ? _idleTime : TimeSpan.Zero);
            return view.State;
        }
    }

    /// <summary>A view that has ended is kept until its place is needed.</summary>
    private void MakeRoom()
    {
        if (_views.Count < MaxViews)
            return;
        var ended = _views.FirstOrDefault(view => view.Value.HasEnded).Key
            ?? throw new HttpErrorException(
                $"This console already runs {MaxViews} watches.",
                StatusCodes.Status429TooManyRequests
            );
        _views.Remove(ended);
    }

    private sealed class View(ConsoleWatchState initial)
    {
        public CancellationTokenSource End { get; } = new();

        public bool HasEnded => End.IsCancellationRequested;

        public ConsoleWatchState State { get; private set; } = initial;

        public async Task RunAsync(UserKey prefix, TikvClientOptions options)
        {
            try
            {
                await using var client = new TikvClient(options);
                var clock = await client.GetClockAsync(End.Token);
                await foreach (
                    var update in client.WatchAsync(
                        KeyRange.Prefix(prefix.Key),
                        new() { Raw = prefix.Kind == KeyKind.Raw },
                        End.Token
                    )
                )
                {
                    State =
                        update.Kind != UpdateKind.Changes
                            ? State with
                            {
                                BeganMillis = State.BeganMillis ?? DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(),
                                WaitingFor = update.WaitingFor,
                            }
                            : State with
                            {
                                Latest =
                                [
                                    .. update
                                        .Changes.Reverse()
                                        .Select(change => Show(change, clock))
                                        .Concat(State.Latest)
                                        .Take(MaxChanges),
                                ],
                                Count = State.Count + update.Changes.Count,
                            };
                }
            }
            catch (TikvException e)
            {
                State = State with { Error = e.Message };
            }
        }

        private static KeyChangePreview Show(KeyChange change, ClusterClock clock) =>
            new(
                (
                    change.CommitTimestamp == 0 ? DateTimeOffset.UtcNow : clock.TimeOf(change.CommitTimestamp)
                ).ToUnixTimeMilliseconds(),
                change.Kind,
                change.Key.ToArray(),
                change.Kind is ChangeKind.Put or ChangeKind.Delete
                    ? Format.Value(change.Value.Span)
                    : $"up to {(change.EndKey.IsEmpty ? "(last)" : Format.Preview(change.EndKey.Span))}"
            );
    }
}
