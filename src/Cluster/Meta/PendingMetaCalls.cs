using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;

namespace TiKvActors.Cluster.Meta;

internal static class MetaCallTimes
{
    /// <summary>
    /// How long a call is tried. Must be longer than an election, and below the plugins' circuit-breaker.call-timeout.
    /// </summary>
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(10);

    /// <summary>How long a call waits for one member before it tries another.</summary>
    public static readonly TimeSpan AttemptTimeout = TimeSpan.FromSeconds(2);

    /// <summary>The delay between attempts if no leader is found.</summary>
    public static readonly TimeSpan RetryBackoff = TimeSpan.FromMilliseconds(100);
}

/// <summary>
/// Manages calls to the meta group. Each call is attempted until a member answers or the call's deadline passes. If a
/// response is lost, the request may still have been executed, so all requests must be safe to execute twice. The
/// group's commands are. Calls with the same key run sequentially, because a write that is repeated after a later write
/// of the same writer would be fenced. The caller passes in the time. Messages to send are collected in
/// <see cref="Attempts"/>, results for callers in <see cref="Outcomes"/>.
/// </summary>
/// <param name="members">Empty if they are not known yet. Calls wait for them.</param>
/// <param name="nearest">The index of the member that is asked first.</param>
internal sealed class PendingMetaCalls<TCaller>(IReadOnlyList<MetaMember> members, int nearest)
{
    public sealed record Attempt(MetaMember To, MetaRequest Request);

    /// <param name="Response">A result or a response; null if the call failed.</param>
    public sealed record Outcome(TCaller Caller, MetaResponse? Response, MetaGroupException? Failure);

    private sealed class Call(MetaRequest request, TCaller caller, TimeSpan deadline)
    {
        public MetaRequest Request => request;

        public TCaller Caller => caller;

        public TimeSpan Deadline => deadline;

        /// <summary>The ids of all attempts. Each of them may still be answered.</summary>
        public List<ulong> Attempts { get; } = [];

        /// <summary>The id of the newest attempt; 0 once it is answered or abandoned.</summary>
        public ulong InProgress { get; set; }

        public MetaMember? Asked { get; set; }

        /// <summary>When the current attempt is abandoned, or when the next one starts.</summary>
        public TimeSpan Next { get; set; }

        public int Redirects { get; set; }

        public string LastError { get; set; } = "an earlier call was not answered either";
    }

    private IReadOnlyList<MetaMember> _members = members;

    /// <summary>
    /// The waiting calls by key. No queue is empty, and only the first call of each queue is attempted.
    /// </summary>
    private readonly Dictionary<string, List<Call>> _queues = [];

    private readonly Dictionary<ulong, (string Key, Call Call)> _attempts = [];
    private readonly Dictionary<string, TimeSpan> _lost = [];
    private ulong _lastAttempt;
    private int _target = nearest;

    /// <summary>Sets the members according to the newest table. Current attempts continue.</summary>
    /// <param name="members">Not empty.</param>
    public void SetMembers(IReadOnlyList<MetaMember> members)
    {
        var target = _members.ElementAtOrDefault(_target)?.Id ?? 0;
        _members = members;
        _target = Math.Max(0, IndexOf(target));
    }

    public List<Attempt> Attempts { get; } = [];

    public List<Outcome> Outcomes { get; } = [];

    /// <summary>When <see cref="Advance"/> has to be called next; null if there are no calls.</summary>
    public TimeSpan? NextEvent
    {
        get
        {
            TimeSpan? next = null;
            foreach (var queue in _queues.Values)
            {
                next = Earlier(next, queue[0].Next);
                foreach (var call in queue)
                    next = Earlier(next, call.Deadline);
            }

            return next;
        }
    }

    /// <param name="request">The request. Its id and timeout are set for each attempt.</param>
    public void Start(string key, MetaRequest request, TCaller caller, TimeSpan now)
    {
        var call = new Call(request, caller, now + MetaCallTimes.Deadline);
        if (_queues.TryGetValue(key, out var queue))
        {
            queue.Add(call);
            return;
        }

        _queues.Add(key, [call]);
        Try(key, call, now);
    }

    public void Advance(TimeSpan now)
    {
        foreach (var (key, queue) in _queues.ToList())
        {
            // Remove expired calls starting at the end of the queue. Otherwise an expired call could become the first
            // one and be attempted.
            foreach (var late in queue.Where(c => c.Deadline <= now).Reverse().ToList())
                Finish(key, late, null, Unanswered(late), now);
            if (queue.Count == 0 || queue[0] is not { } first || first.Next > now)
                continue;
            if (first.InProgress != 0)
            {
                first.LastError = $"{Show(first.Asked!)} did not respond";
                MoveOnFrom(first.Asked!);
            }

            Try(key, first, now);
        }
    }

    /// <summary>
    /// Reports that an address can't be reached. The current attempts to this address are abandoned, and for the
    /// duration of one attempt other members are asked instead.
    /// </summary>
    public void Lost(string address, TimeSpan now)
    {
        // Remember only addresses of members. Clients come and go, and each has its own address.
        if (_members.All(m => m.Address != address))
            return;
        _lost[address] = now;
        GiveUp(address, "cannot be reached", now);
    }

    /// <summary>Reports that an address can be reached again.</summary>
    public void Found(string address) => _lost.Remove(address);

    /// <summary>
    /// Reports that the member at an address accepts requests from now on. Requests sent there earlier get no response,
    /// so they are abandoned.
    /// </summary>
    public void Opened(string address, TimeSpan now) => GiveUp(address, "was still starting", now);

    private void GiveUp(string address, string reason, TimeSpan now)
    {
        foreach (var queue in _queues.Values)
        {
            if (queue[0] is not { InProgress: not 0 } first || first.Asked!.Address != address)
                continue;
            first.InProgress = 0;
            first.LastError = $"{Show(first.Asked)} {reason}";
            first.Next = Earlier(first.Next, now + MetaCallTimes.RetryBackoff);
        }
    }

    public void Receive(MetaResponse response, TimeSpan now)
    {
        if (!_attempts.TryGetValue(response.Id, out var attempt))
            return;
        var (key, call) = attempt;
        if (response.Error is not { } error)
        {
            Finish(key, call, response, null, now);
            return;
        }

        // This is an error from an attempt that was abandoned. Ignore it: the current attempt decides.
        if (call.InProgress != response.Id)
            return;
        if (error.RaftEntryTooLarge is not null)
        {
            Finish(key, call, null, new MetaGroupException($"the meta group refused the write: {error.Message}"), now);
            return;
        }

        call.InProgress = 0;
        call.LastError = $"{Show(call.Asked!)}: {error.Message}";
        if (Follow(error, call))
            Try(key, call, now);
        else
            call.Next = now + MetaCallTimes.RetryBackoff;
    }

    /// <returns>Whether the next attempt can start immediately.</returns>
    private bool Follow(Error error, Call call)
    {
        if (error.NotLeader is { } notLeader)
        {
            var leader = notLeader.Leader is { } named ? IndexOf(named.StoreId) : -1;
            if (leader >= 0 && _members[leader].Id != call.Asked!.Id)
            {
                _target = leader;
                // Wait a little if members keep naming each other as leader: the election may not be over.
                return ++call.Redirects % _members.Count != 0;
            }

            MoveOnFrom(call.Asked!);
        }
        else if (error.RegionNotFound is not null || error.RegionNotInitialized is not null)
        {
            MoveOnFrom(call.Asked!);
        }

        return false;
    }

    /// <summary>
    /// Selects the next member for further attempts, unless another call has already selected a different one.
    /// </summary>
    private void MoveOnFrom(MetaMember member)
    {
        if (_members[_target].Id == member.Id)
            _target = (_target + 1) % _members.Count;
    }

    private void Try(string key, Call call, TimeSpan now)
    {
        if (_members.Count == 0)
        {
            call.LastError = "this node has not found its cluster yet";
            call.Next = now + MetaCallTimes.RetryBackoff;
            return;
        }

        for (var i = 0; i < _members.Count && IsLost(_members[_target], now); i++)
            _target = (_target + 1) % _members.Count;
        var left = call.Deadline - now;
        var timeout = left < MetaCallTimes.AttemptTimeout ? left : MetaCallTimes.AttemptTimeout;
        call.Asked = _members[_target];
        call.Next = now + timeout;
        call.InProgress = ++_lastAttempt;
        call.Attempts.Add(_lastAttempt);
        _attempts.Add(_lastAttempt, (key, call));
        var request = call.Request.Clone();
        request.Id = _lastAttempt;
        // A late response still ends the call, so a member with a slow disk may take longer than one attempt.
        request.TimeoutMillis = (ulong)Math.Ceiling(left.TotalMilliseconds);
        Attempts.Add(new Attempt(call.Asked, request));
    }

    private bool IsLost(MetaMember member, TimeSpan now) =>
        _lost.TryGetValue(member.Address, out var since) && now - since < MetaCallTimes.AttemptTimeout;

    private void Finish(string key, Call call, MetaResponse? response, MetaGroupException? failure, TimeSpan now)
    {
        foreach (var id in call.Attempts)
            _attempts.Remove(id);
        Outcomes.Add(new Outcome(call.Caller, response, failure));
        var queue = _queues[key];
        var wasFirst = queue[0] == call;
        queue.Remove(call);
        if (queue.Count == 0)
            _queues.Remove(key);
        else if (wasFirst)
            Try(key, queue[0], now);
    }

    private MetaGroupException Unanswered(Call call) =>
        new(
            $"the meta group has not responded within {MetaCallTimes.Deadline.TotalSeconds:0.###} s ({call.LastError})"
                + (
                    call.Request is { Command: null, Members: null or { List: not null } }
                        ? ""
                        : "; whether it has stored the change is unknown"
                )
        );

    private int IndexOf(ulong memberId)
    {
        for (var i = 0; i < _members.Count; i++)
        {
            if (_members[i].Id == memberId)
                return i;
        }

        return -1;
    }

    private static string Show(MetaMember member) => $"member {member.Id} at {member.Address}";

    private static TimeSpan Earlier(TimeSpan? a, TimeSpan b) => a < b ? a.Value : b;
}
