using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Watches;

/// <summary>
/// Detects that a watch's cluster was replaced or reverted to an older state (docs/internals/timeline.md). Not
/// thread-safe.
/// </summary>
/// <param name="watch">Starts another watch of the same keys.</param>
internal sealed class TimelineGuard(
    ClusterConnection connection,
    WatchCursor from,
    Func<WatchOptions, IAsyncEnumerable<WatchUpdate>> watch
)
{
    private static readonly TimeSpan _retryPause = TimeSpan.FromMilliseconds(250);

    private ulong _era = from.Era;
    private ulong _lastCommit = from.LastCommit;

    /// <summary>The highest timestamp that was admitted.</summary>
    private ulong _reached = Math.Max(from.Timestamp, from.LastCommit);
    private GetTimelineResponse? _known;

    /// <summary>Returns the highest timestamp in an update.</summary>
    public static ulong EndOf(WatchUpdate update) =>
        update.Changes.Select(change => change.CommitTimestamp).Append(update.Cursor?.Timestamp ?? 0).Max();

    /// <summary>
    /// Records that a subscription has started. Its store may have another history than the last one had.
    /// </summary>
    public void NoteSubscription() => _known = null;

    /// <summary>
    /// Checks that events up to a timestamp continue what was delivered. Waits for PD without a limit.
    /// </summary>
    /// <exception cref="HistoryLostException">They don't.</exception>
    public async Task AdmitAsync(ulong timestamp, CancellationToken cancellation)
    {
        while (_known is null || (timestamp >= _known.WindowEnd && timestamp > _reached))
        {
            try
            {
                _known = await CheckAsync(timestamp, cancellation).ConfigureAwait(false);
                break;
            }
            catch (TikvException e) when (e.IsTransient)
            {
                // The watch reports that it waits.
                await Task.Delay(_retryPause, connection.Environment.Time, cancellation).ConfigureAwait(false);
            }
        }

        // A slow watcher may have received these events before the cluster was reverted to an older state.
        if (_known.Timeline.Skips(timestamp))
            throw HistoryLostException.After(_reached, Timeline.Reverted);
        _reached = Math.Max(_reached, timestamp);
    }

    /// <summary>Adds to the cursor of an admitted update what a later watch needs for its checks.</summary>
    public WatchUpdate Stamp(WatchUpdate update)
    {
        // The range deletion removes the commits before it, so they prove nothing.
        foreach (var change in update.Changes)
            _lastCommit = change.Kind == ChangeKind.DeleteRange ? 0 : Math.Max(_lastCommit, change.CommitTimestamp);
        return update.Cursor is { } cursor
            ? update with
            {
                Cursor = cursor with { Era = _era, LastCommit = _lastCommit },
            }
            : update;
    }

    private async Task<GetTimelineResponse> CheckAsync(ulong timestamp, CancellationToken cancellation)
    {
        var call = connection.Start("reading the timeline", RetrySafety.Read, cancellation);
        var asking = _known is null
            ? connection.Timeline.GetAsync(call)
            : connection.Timeline.GetCoveringAsync(timestamp, call);
        var response = await asking.ConfigureAwait(false);
        if (response.Timeline.CheckInHistory(_era, _reached) is { } reason)
            throw HistoryLostException.After(_reached, reason);
        if (
            response.Timeline.IsInDoubt(_era, _lastCommit)
            && !await HasLastCommitAsync(cancellation).ConfigureAwait(false)
        )
            throw HistoryLostException.After(_reached, Timeline.Reverted);
        _era = response.Timeline.Eras[^1].Id;
        return response;
    }

    private async Task<bool> HasLastCommitAsync(CancellationToken cancellation)
    {
        var before = WatchCursor.At(_lastCommit - 1) with { Era = _era };
        var decisive = await watch(
                new WatchOptions
                {
                    From = before,
                    KeysOnly = true,
                    MaxBufferBytes = 0,
                }
            )
            .FirstAsync(update => HasIt(update) || update.Cursor?.Timestamp >= _lastCommit, cancellation)
            .ConfigureAwait(false);
        return HasIt(decisive);

        bool HasIt(WatchUpdate update) => update.Changes.Any(change => change.CommitTimestamp == _lastCommit);
    }
}
