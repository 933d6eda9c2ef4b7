using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Placement.Etcd;

/// <summary>
/// One incarnation of the server. It executes the waiting requests in rounds, one round at a time. A round's responses
/// leave only after the journal has confirmed that no other incarnation has written to it
/// (docs/internals/adr/0012-etcd.md). Its calls take monotonic times.
/// </summary>
/// <param name="store">The state that was recovered from the journal.</param>
/// <param name="header">The header of responses, without a revision.</param>
/// <param name="startedAt">The wall-clock time at which this incarnation begins.</param>
internal sealed class EtcdServer<TCaller>(EtcdStore store, ResponseHeader header, DateTimeOffset startedAt)
{
    /// <summary>
    /// How often <see cref="TryBeginRound"/> has to be called while <see cref="NeedsTicks"/> is true.
    /// </summary>
    public static readonly TimeSpan TickInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// The size of changes and responses that completes a round. Small rounds don't delay PD's own writes.
    /// </summary>
    private const int RoundBytes = 256 << 10;

    private const int MaxRequests = 10_000;
    private const int MaxQueuedBytes = 32 << 20;

    /// <summary>The time that clients get beyond their leases' TTLs to reach a new incarnation.</summary>
    private static readonly TimeSpan _takeoverGrace = TimeSpan.FromSeconds(5);

    private readonly Queue<(TCaller Caller, EtcdRequest Request)> _queue = new();
    private readonly Dictionary<long, (TCaller Caller, WatchEventPoll Poll, TimeSpan Until)> _polls = [];
    private List<(TCaller Caller, EtcdResponse Response)> _responses = [];
    private long _queuedBytes;
    private long _responseBytes;
    private bool _isInRound;

    /// <summary>
    /// Whether the first round must write before it serves. Renewals are not in the journal, so TTLs can start only
    /// after a write has fenced the earlier incarnation. That write also skips revisions, because the journal may be
    /// restored from an old copy.
    /// </summary>
    private bool _mustFence = store.Leases.Count > 0 || store.Keys.Revision > 1;

    public bool NeedsTicks => store.Leases.Count > 0 || _polls.Count > 0;

    private bool HasRoom => store.ChangedBytes + _responseBytes < RoundBytes;

    /// <returns>The refusal, to be sent immediately; null if the request waits for a round.</returns>
    public EtcdResponse? Enqueue(TCaller caller, EtcdRequest request)
    {
        // A lease must not expire because its renewal waits behind other requests.
        if (request.KeepAlive is { } renewal)
            store.Leases.Renew(renewal.ID);
        var size = request.CalculateSize();
        if (size > EtcdRequestRules.MaxBytes)
            return new EtcdResponse { Error = EtcdError.RequestTooLarge };
        if (
            _queue.Count + (request.Poll is null ? 0 : _polls.Count) >= MaxRequests
            || _queuedBytes + size > MaxQueuedBytes
        )
            return new EtcdResponse { Error = EtcdError.Busy };
        _queue.Enqueue((caller, request));
        _queuedBytes += size;
        return null;
    }

    /// <summary>Starts a round, unless one is in progress or there is nothing to do.</summary>
    /// <param name="changes">
    /// The event to append to the journal. If it is null, the caller instead checks that the journal still ends with
    /// the last event that this incarnation knows. Then it calls <see cref="EndRound"/>, or <see cref="Stop"/> after a
    /// failure.
    /// </param>
    public bool TryBeginRound(TimeSpan now, out EtcdChanged? changes)
    {
        changes = null;
        if (_isInRound)
            return false;
        store.Leases.AdvanceTo(now);
        changes = _mustFence ? SkipRevisions() : ExecuteRound(now);
        return _isInRound = changes is not null || _responses.Count > 0;
    }

    /// <summary>
    /// Ends a round that the journal has confirmed. Until the next round the store holds exactly what the journal does.
    /// </summary>
    /// <returns>The responses to send.</returns>
    public List<(TCaller Caller, EtcdResponse Response)> EndRound(TimeSpan now)
    {
        store.Leases.AdvanceTo(now);
        if (_mustFence)
            store.Leases.RenewAll(_takeoverGrace);
        // Clients count a TTL from the response.
        foreach (var id in _responses.Select(a => a.Response.Grant?.ID ?? a.Response.KeepAlive?.ID).OfType<long>())
            store.Leases.Renew(id);
        var responses = _responses;
        _responses = [];
        _responseBytes = 0;
        _isInRound = false;
        _mustFence = false;
        return responses;
    }

    /// <summary>Returns the errors for all callers that wait. The server must not be used afterwards.</summary>
    public IEnumerable<(TCaller Caller, EtcdResponse Response)> Stop() =>
        _queue
            .Select(q => q.Caller)
            .Concat(_polls.Values.Select(p => p.Caller))
            .Select(caller => (caller, new EtcdResponse { Error = EtcdError.NotServing }))
            .Concat(_responses.Select(a => (a.Caller, new EtcdResponse { Error = EtcdError.Undetermined })));

    private EtcdChanged SkipRevisions()
    {
        var skip = EtcdStore.SkipUntil(startedAt);
        store.Replay(skip);
        return skip;
    }

    private EtcdChanged? ExecuteRound(TimeSpan now)
    {
        while (HasRoom && store.Leases.FirstExpired is { } id)
            store.Execute(new EtcdRequest { Revoke = new LeaseRevokeRequest { ID = id } });
        while (HasRoom && _queue.TryDequeue(out var next))
        {
            _queuedBytes -= next.Request.CalculateSize();
            // Waiting polls get their events before a compaction drops them.
            if (next.Request.Compact is not null)
                AnswerPolls(now);
            if (next.Request.Poll is { } poll)
                BeginPoll(next.Caller, poll, now);
            else
                Respond(next.Caller, store.Execute(next.Request));
        }

        AnswerPolls(now);
        store.LimitHistory();
        return store.TakeChanges();
    }

    private void BeginPoll(TCaller caller, EtcdPoll request, TimeSpan now)
    {
        if (_polls.Remove(request.WaitId, out var replaced))
            Respond(replaced.Caller, new EtcdResponse { Events = replaced.Poll.Found });
        var poll = new WatchEventPoll(request);
        if (poll.Search(store.Keys) || request.WaitId == 0)
            Respond(caller, new EtcdResponse { Events = poll.Found });
        else
            _polls.Add(request.WaitId, (caller, poll, now + WatchEventPoll.MaxWait));
    }

    private void AnswerPolls(TimeSpan now)
    {
        foreach (var (id, (caller, poll, until)) in _polls)
        {
            if (!poll.Search(store.Keys) && now < until)
                continue;
            _polls.Remove(id);
            Respond(caller, new EtcdResponse { Events = poll.Found });
        }
    }

    private void Respond(TCaller caller, EtcdResponse response)
    {
        if (response.Error == EtcdError.None)
            response.Header = new ResponseHeader(header) { Revision = store.Keys.Revision };
        _responses.Add((caller, response));
        _responseBytes += response.CalculateSize();
    }
}
