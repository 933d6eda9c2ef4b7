using TiKvActors.Client.Configuration;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Cluster;

/// <summary>Reads the cluster's timeline from PD. Thread-safe.</summary>
internal sealed class TimelineClient(PdClient pd, TimestampClient timestamps, ClientEnvironment environment)
{
    private readonly Lock _lock = new();
    private Task<GetTimelineResponse>? _shared;

    /// <summary>Returns a timeline that was the current one during the call.</summary>
    /// <param name="marks">If true, its last mark is a new one.</param>
    public async Task<GetTimelineResponse> GetAsync(Call call, bool marks = false)
    {
        while (true)
        {
            var now = await timestamps.GetAsync(1, call).ConfigureAwait(false);
            var response = await AskAsync(call, marks).ConfigureAwait(false);
            if (Covers(response, now))
                return response;
            call.Failed(FailureKind.NoPd, "PD is moving to another node");
            await call.PauseAsync(BackoffKind.Pd).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Returns a timeline that has the era of a timestamp. All watches need one concurrently, so they share it.
    /// </summary>
    public async Task<GetTimelineResponse> GetCoveringAsync(ulong timestamp, Call call)
    {
        var response = await ShareAsync(timestamp).WaitAsync(call.Cancellation).ConfigureAwait(false);
        return Covers(response, timestamp) ? response : await GetAsync(call).ConfigureAwait(false);
    }

    public async Task<ClusterClock> GetClockAsync(Call call)
    {
        if (pd.IsTikv)
        {
            var now = await timestamps.GetAsync(1, call).ConfigureAwait(false);
            return new ClusterClock(new Timeline(), TimestampLayout.Physical((long)now));
        }

        var response = await GetAsync(call).ConfigureAwait(false);
        return new ClusterClock(response.Timeline, response.Time);
    }

    /// <summary>
    /// Returns false for the response of a PD that was superseded before the timestamp, or that issues none yet.
    /// </summary>
    private static bool Covers(GetTimelineResponse response, ulong timestamp) =>
        timestamp < response.WindowEnd && response.Timeline.Eras[^1].Begin != 0;

    private Task<GetTimelineResponse> ShareAsync(ulong timestamp)
    {
        lock (_lock)
        {
            if (_shared is null or { IsCompleted: true })
            {
                var operation = new CallDescription($"finding the era of timestamp {timestamp}");
                _shared = AskAsync(
                    environment.StartRead(operation, environment.Options.CallTimeout, default),
                    marks: false
                );
            }

            return _shared;
        }
    }

    private Task<GetTimelineResponse> AskAsync(Call call, bool marks) =>
        pd.AskAsync<GetTimelineResponse>(call, () => new GetTimelineRequest { Marks = marks });
}
