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
internal sealed record ConsoleWatchState(
    IReadOnlyList<KeyChangePreview> Latest,
    long Count,
    bool HasBegun,
    string? WaitingFor,
    string? Error
);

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
    /// <exception cref="HttpErrorException">There are too many watches.</exception>
    public ConsoleWatchState Read(UserKey prefix, TikvClientOptions options)
    {
        lock (_views)
        {
            foreach (var (url, idle) in _views)
            {
                if (idle.End.IsCancellationRequested)
                    _views.Remove(url);
            }

            if (!_views.TryGetValue(prefix.Url, out var view))
            {
                if (_views.Count == MaxViews)
                    throw new HttpErrorException(
                        $"This node's console already runs {MaxViews} watches.",
                        StatusCodes.Status429TooManyRequests
                    );
                _views[prefix.Url] = view = new View();
                _ = Task.Run(() => view.RunAsync(prefix, options with { Keyspace = prefix.Keyspace }));
            }

            view.End.CancelAfter(view.State.Error is null ? _idleTime : TimeSpan.Zero);
            return view.State;
        }
    }

    private sealed class View
    {
        public CancellationTokenSource End { get; } = new();

        public ConsoleWatchState State { get; private set; } = new([], 0, HasBegun: false, null, null);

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
                                HasBegun = true,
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
                    ? Format.Preview(change.Value.Span)
                    : $"up to {(change.EndKey.IsEmpty ? "(last)" : Format.Preview(change.EndKey.Span))}"
            );
    }
}
