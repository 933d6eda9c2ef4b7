using System.Runtime.CompilerServices;
using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Watches;

/// <summary>Runs a watch: its subscriptions, the scan of its current values, and the calls to PD.</summary>
/// <param name="getKeys">Is called once the client has connected.</param>
internal sealed class Watcher(
    ClusterConnection connection,
    ITransactionClient transactions,
    Func<WatchedKeys> getKeys,
    WatchOptions options
)
{
    private const int ValuesPerUpdate = 1024;
    private const int BytesPerUpdate = 1 << 20;

    private static readonly TimeSpan _checkInterval = TimeSpan.FromSeconds(2.5);

    public async IAsyncEnumerable<WatchUpdate> RunAsync(
        [EnumeratorCancellation] CancellationToken cancellation = default
    )
    {
        await connection.OpenAsync(cancellation).ConfigureAwait(false);
        if (connection.Pd.IsTikv)
            throw new InvalidRequestException("watches need a cluster of TiKvActors, but this is one of TiKV");
        var state = new WatchState(getKeys(), options, connection.Pd.ClusterId);
        var guard = new TimelineGuard(connection, options.From ?? default, other =>
            new Watcher(connection, transactions, getKeys, other).RunAsync(cancellation)
        );
        var accepted = 0L;
        var cursor = options.From;
        using var end = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        try
        {
            await foreach (var update in ReceiveAsync(state, guard, cancellation).ConfigureAwait(false))
            {
                if (!options.Raw && update.Kind != UpdateKind.Waiting)
                {
                    if (accepted != state.Accepted)
                        guard.NoteSubscription();
                    accepted = state.Accepted;
                    var admitting = guard.AdmitAsync(TimelineGuard.EndOf(update), end.Token);
                    while (!await EndsSoonAsync(admitting).ConfigureAwait(false))
                        yield return new WatchUpdate(UpdateKind.Waiting, [], cursor)
                        {
                            WaitingFor = "PD to confirm the cluster's history",
                        };
                    await admitting.ConfigureAwait(false);
                }

                var stamped = guard.Stamp(update);
                cursor = stamped.Cursor;
                yield return stamped;
            }
        }
        finally
        {
            await end.CancelAsync().ConfigureAwait(false);
        }
    }

    private async Task<bool> EndsSoonAsync(Task task)
    {
        await task.WaitAsync(_checkInterval, connection.Environment.Time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return task.IsCompleted;
    }

    private async IAsyncEnumerable<WatchUpdate> ReceiveAsync(
        WatchState state,
        TimelineGuard guard,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        if (options.From is { } from)
        {
            await CheckAsync(from, cancellation).ConfigureAwait(false);
            if (options.CurrentValues)
            {
                await foreach (var update in BeginAsync(state, from.Timestamp, cancellation).ConfigureAwait(false))
                    yield return update;
            }
        }

        while (true)
        {
            var isCheckDue = false;
            using var subscriptions = new Subscriptions(
                connection,
                options.Raw ? connection.Router : connection.TxnRouter,
                state
            );
            using var timer = connection.Environment.Time.CreateTimer(
                _ => RequestCheck(),
                null,
                _checkInterval,
                Timeout.InfiniteTimeSpan
            );
            for (var pass = state.Pass; pass == state.Pass; )
            {
                await subscriptions.ReceiveAsync(cancellation).ConfigureAwait(false);
                if (state.NeedsTimestamp)
                {
                    var now = await connection.GetTimestampsAsync(1, cancellation).ConfigureAwait(false);
                    // The current values have no timestamps of their own.
                    if (options.CurrentValues)
                        await guard.AdmitAsync(now, cancellation).ConfigureAwait(false);
                    await foreach (var update in BeginAsync(state, now, cancellation).ConfigureAwait(false))
                        yield return update;
                }

                var updates = state.TakeUpdates();
                if (Interlocked.Exchange(ref isCheckDue, false))
                {
                    timer.Change(_checkInterval, Timeout.InfiniteTimeSpan);
                    if (state.CheckProgress() is { } waiting)
                        updates.Add(waiting);
                }

                foreach (var update in updates)
                {
                    cancellation.ThrowIfCancellationRequested();
                    yield return update;
                }
            }

            void RequestCheck()
            {
                Volatile.Write(ref isCheckDue, true);
                subscriptions.Wake();
            }
        }
    }

    private async Task CheckAsync(WatchCursor from, CancellationToken cancellation)
    {
        if (from.ClusterId != 0 && from.ClusterId != connection.Pd.ClusterId)
            throw HistoryLostException.After(
                from.Timestamp,
                $"the cursor is from cluster {from.ClusterId}, but this is {connection.Pd.ClusterId}"
            );
        var now = await connection.GetTimestampsAsync(1, cancellation).ConfigureAwait(false);
        var call = connection.Start("reading the timeline", RetrySafety.Read, cancellation);
        var timeline = (await connection.Timeline.GetAsync(call).ConfigureAwait(false)).Timeline;
        if (timeline.CheckInHistory(from.Era, from.Timestamp) is { } reason)
            throw HistoryLostException.After(from.Timestamp, reason);
        // A caller's "now" may be slightly ahead of PD's clock, but nothing can be read there.
        if (from.Timestamp > now + (options.CurrentValues ? 0 : (ulong)TimestampLayout.Compose(2000, 0)))
            throw new InvalidRequestException(
                $"the watch would begin in the future: at timestamp {from.Timestamp}, but it is only {now}"
            );
    }

    /// <summary>Returns the current values, if they are wanted, and the first progress mark.</summary>
    private async IAsyncEnumerable<WatchUpdate> BeginAsync(
        WatchState state,
        ulong timestamp,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var keys = getKeys();
        foreach (var (start, end) in options.CurrentValues && timestamp > 0 ? keys.Ranges : [])
        {
            using var snapshot = transactions.SnapshotAt(timestamp);
            var values = new List<KeyChange>();
            var bytes = 0;
            var pairs = snapshot.ScanAsync(
                keys.UserKeyOf(start),
                keys.UserKeyOf(end),
                new() { KeysOnly = options.KeysOnly },
                cancellation
            );
            await foreach (var pair in pairs.ConfigureAwait(false))
            {
                values.Add(new KeyChange(ChangeKind.Put, pair.Key, pair.Value));
                bytes += pair.Key.Length + pair.Value.Length;
                if (bytes < BytesPerUpdate && values.Count < ValuesPerUpdate)
                    continue;
                yield return new WatchUpdate(UpdateKind.Changes, values, null) { IsPartial = true };
                values = [];
                bytes = 0;
            }

            if (values.Count > 0)
                yield return new WatchUpdate(UpdateKind.Changes, values, null) { IsPartial = true };
        }

        yield return state.Begin(timestamp);
    }
}
