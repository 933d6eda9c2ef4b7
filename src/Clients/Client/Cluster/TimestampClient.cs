using TiKvActors.Client.Configuration;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Cluster;

/// <summary>
/// Gets timestamps from PD's timestamp oracle. Only one request is in progress at a time. It serves all callers that
/// asked before it was sent; later callers are served by the next request. So a timestamp is always greater than every
/// timestamp that PD issued before the call. Thread-safe. Compare PD's client/clients/tso.
/// </summary>
internal sealed class TimestampClient(PdClient pd, IContinuationQueue callers, ClientEnvironment environment)
{
    private static readonly TimeSpan _maxReadingAge = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private List<Waiter> _waiting = [];
    private bool _isAsking;
    private volatile ClockReading? _latest;

    /// <summary>
    /// Estimates PD's current time from its last response and this machine's clock. The estimate is slightly late and
    /// is not a timestamp that PD has issued, so it is only good for computing ages. 0 before the first response.
    /// </summary>
    public ulong Estimate =>
        _latest is not { } latest
            ? 0
            : (ulong)
                TimestampLayout.Compose(
                    latest.Physical
                        + (long)
                            (
                                LeaseClockReading.Read(environment.Time).Monotonic - latest.At.Monotonic
                            ).TotalMilliseconds,
                    0
                );

    /// <summary>The highest timestamp that PD has given this client; 0 before the first response.</summary>
    public ulong Highest => _latest is { } latest ? (ulong)TimestampLayout.Compose(latest.Physical, latest.Logical) : 0;

    /// <summary>The cluster version of PD's last response; 0 if it has named none.</summary>
    public uint ClusterVersion => _latest?.ClusterVersion ?? 0;

    /// <param name="count">1 to <see cref="TimestampLayout.LogicalCount"/>.</param>
    /// <returns>The first of <paramref name="count"/> consecutive timestamps.</returns>
    public Task<ulong> GetAsync(int count, Call call)
    {
        var waiter = new Waiter(count, call, environment.Time.GetTimestamp(), callers);
        bool isFirst;
        lock (_lock)
        {
            _waiting.Add(waiter);
            isFirst = !_isAsking;
            _isAsking = true;
        }

        // Let the callers that were answered together with this one share its request. They then also commit together,
        // in one log entry.
        if (isFirst)
            callers.AddSender(() => _ = ServeAsync());
        return waiter.Task;
    }

    /// <summary>
    /// Returns the timestamp of a moment that is <paramref name="age"/> ago. Doesn't wait for PD if it has answered
    /// since that moment, and asks it occasionally so that this stays true.
    /// </summary>
    public async ValueTask<ulong> GetPastAsync(TimeSpan age, Call call)
    {
        var latest = _latest;
        var past = (ulong)TimestampLayout.Compose((long)age.TotalMilliseconds, 0);
        var now = LeaseClockReading.Read(environment.Time);
        var since = latest is null ? TimeSpan.MaxValue : now.Since(latest.At);
        if (latest is null || since >= age)
            return await GetAsync(1, call).ConfigureAwait(false) - past;
        if ((since > age / 2 || since > _maxReadingAge) && !Volatile.Read(ref _isAsking))
            _ = RefreshAsync(call);
        return (ulong)TimestampLayout.Compose(latest.Physical + (long)since.TotalMilliseconds, 0) - past;
    }

    /// <summary>A failure is not an error: once the last response is too old, callers wait for PD themselves.</summary>
    private async Task RefreshAsync(Call call) =>
        await ((Task)GetAsync(1, call)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>
    /// Sends requests as long as callers are waiting. An exception is passed to the callers of the request that failed.
    /// </summary>
    private async Task ServeAsync()
    {
        // Later requests have only the rest of their callers' time, perhaps none. So the first timeout explains an
        // outage best.
        Exception? outage = null;
        while (TakeBatch() is { } batch)
        {
            try
            {
                await AskAsync(batch).ConfigureAwait(false);
                outage = null;
            }
            catch (DeadlineExceededException e)
            {
                GiveUp(batch, outage ??= e);
            }
            catch (Exception e)
            {
                foreach (var waiter in batch)
                    waiter.Fail(e);
            }
        }
    }

    private List<Waiter>? TakeBatch()
    {
        lock (_lock)
        {
            var batch = _waiting;
            if (batch.Count == 0)
            {
                _isAsking = false;
                return null;
            }

            _waiting = [];
            var total = 0L;
            var taken = batch.TakeWhile(w => (total += w.Count) <= TimestampLayout.LogicalCount).Count();
            if (taken < batch.Count)
            {
                _waiting.AddRange(batch[taken..]);
                batch.RemoveRange(taken, _waiting.Count);
            }

            return batch;
        }
    }

    private async Task AskAsync(List<Waiter> batch)
    {
        var call = environment.StartRead("getting a timestamp", Remaining(batch[0]), CancellationToken.None);
        var count = batch.Sum(w => w.Count);
        var response = await pd.AskAsync<TsoResponse>(call, () => new TsoRequest { Count = (uint)count })
            .ConfigureAwait(false);
        if (response.Timestamp is not { } highest || response.Count != count)
            throw call.Refused(
                $"PD returned {response.Count} timestamps instead of {count}: does it run another version?"
            );
        var now = LeaseClockReading.Read(environment.Time);
        _latest = new ClockReading(highest.Physical, highest.Logical, now, response.ClusterVersion);
        var next = TimestampLayout.Compose(highest.Physical, highest.Logical) - count + 1;
        foreach (var waiter in batch)
        {
            waiter.Succeed((ulong)next);
            next += waiter.Count;
        }
    }

    /// <summary>
    /// Fails the callers that have timed out, at least the first one. The others wait for the next request.
    /// </summary>
    private void GiveUp(List<Waiter> batch, Exception reason)
    {
        // The batch is in arrival order.
        var over = Math.Max(1, batch.Count(w => Remaining(w) <= TimeSpan.Zero));
        lock (_lock)
            _waiting.InsertRange(0, batch[over..]);
        for (var i = 0; i < over; i++)
            batch[i].Fail(reason);
    }

    private TimeSpan Remaining(Waiter waiter) =>
        environment.Options.CallTimeout - environment.Time.GetElapsedTime(waiter.WaitingSince);

    private sealed record ClockReading(long Physical, long Logical, LeaseClockReading At, uint ClusterVersion);

    private sealed class Waiter : QueuedCompletionSource<ulong>
    {
        private readonly Call _call;
        private readonly CancellationTokenRegistration _cancelled;

        public Waiter(int count, Call call, long since, IContinuationQueue callers)
            : base(callers)
        {
            Count = count;
            _call = call;
            WaitingSince = since;
            _cancelled = call.Cancellation.UnsafeRegister(static self => ((Waiter)self!).OnCancelled(), this);
        }

        public int Count { get; }

        public long WaitingSince { get; }

        protected override void OnResuming() => _cancelled.Unregister();

        private void OnCancelled() => Fail(_call.Cancelled());
    }
}
