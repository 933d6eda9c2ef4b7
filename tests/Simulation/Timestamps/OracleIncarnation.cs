using Google.Protobuf;
using TiKvActors.Placement;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Simulation.Timestamps;

/// <summary>
/// One incarnation of PD, with the real state and the real timestamp oracle. It recovers, writes its start to the
/// journal, and issues timestamps until it crashes, is fenced, or releases its lease.
/// </summary>
internal sealed class OracleIncarnation(TimestampCluster cluster, OracleNode node, int id)
{
    private readonly World _world = cluster.World;
    private readonly TimestampOracle<TimestampRequest> _oracle = new(cluster.Config);
    private readonly PdState _state = new(
        new PdConfig(3, APIVersion.V2),
        ByteString.CopyFrom(BitConverter.GetBytes(id))
    );
    private readonly Queue<Action> _mailbox = [];
    private bool _recovered;
    private bool _isBusy;
    private bool _isWriting;
    private bool _isReleasing;
    private int _highest;

    public int Id => id;

    public OracleNode Node => node;

    public bool IsDead { get; private set; }

    public bool Serves { get; private set; }

    /// <summary>The length of the pause before the next step.</summary>
    public TimeSpan Pause { get; set; }

    public void Recover()
    {
        if (IsDead || _recovered)
            return;
        cluster.Journal.Read(() => node.IsCut || IsDead, events => Handle(() => Recovered(events)));
        _world.After(cluster.AttemptTimeout, Recover);
    }

    private void Recovered(IReadOnlyList<object> events)
    {
        if (_recovered)
            return;
        _recovered = true;
        _highest = events.Count;
        foreach (var @event in events)
            _state.Apply(@event);
        var window = _state.TimestampWindow;
        var lease = TimeSpan.FromMilliseconds(window?.LeaseMillis ?? 0);
        if (lease == TimeSpan.Zero && window is not null)
            _world.Coverage.Count("an incarnation follows a release");
        if (lease > TimeSpan.Zero && events[^1] is IncarnationReleased)
            _world.Coverage.Count("a release was ignored");
        var storedBy = node.Journal.StoredBy(events.Count);
        if (lease > TimeSpan.Zero && storedBy < node.Monotonic)
            _world.Coverage.Count("an incarnation knows that the previous lease began earlier");
        Write(_state.Start([])[0], () =>
        {
            Serves = true;
            _oracle.Start(window?.End ?? 0, lease, storedBy);
            Wait();
        });
    }

    private void Wait()
    {
        var left = node.ToTrue(_oracle.ServesFrom - node.Monotonic);
        if (left > TimeSpan.Zero)
            _world.After(left + TimeSpan.FromMilliseconds(0.001), () => Handle(static () => { }));
    }

    public void Receive(TimestampRequest request)
    {
        if (IsDead)
            return;
        request.Arrived(cluster.HighestDelivered);
        Handle(() =>
        {
            if (request.RaiseTo != 0)
            {
                // PD refuses requests until its start is durable.
                if (!Serves)
                    return;
                _oracle.SkipPast(request.RaiseTo);
            }

            if (!_oracle.TryEnqueue(request, request.Count))
                _world.Coverage.Count("a request was refused");
        });
    }

    public void Release()
    {
        if (!Serves)
            return;
        Handle(() =>
        {
            _oracle.End();
            _isReleasing = true;
        });
    }

    public void Crash()
    {
        IsDead = true;
        if (node.Incarnation == this)
            node.Incarnation = null;
    }

    private void Handle(Action input)
    {
        if (IsDead)
            return;
        _mailbox.Enqueue(input);
        if (!_isBusy)
            Next();
    }

    // Handles one message in three steps: the input, the responses, the journal. The process may be paused between any
    // two of them.
    private void Next()
    {
        _isBusy = _mailbox.Count > 0;
        if (!_isBusy)
            return;
        Step(() =>
        {
            _mailbox.Dequeue()();
            _oracle.Prepare(node.LeaseNow, node.Wall);
            Step(() =>
            {
                var responses = _oracle.TakeResponses(node.LeaseNow);
                foreach (var response in responses)
                    cluster.Issued(this, response);
                Step(() =>
                {
                    foreach (var response in responses)
                        cluster.Deliver(response);
                    if (Serves && _oracle.ExtendWindow(node.LeaseNow, node.Wall) is { } end)
                        Write(_state.ExtendTimestamps(end, _oracle.NextLease), WindowExtended);
                    else if (_isReleasing && !_isWriting)
                        Write(_state.Release(), Crash);
                    Next();
                });
            });
        });
    }

    private void WindowExtended()
    {
        _oracle.WindowExtended(node.Monotonic);
        cluster.LeaseBegins(this);
    }

    private void Step(Action step)
    {
        var pause = Pause;
        Pause = TimeSpan.Zero;
        if (pause == TimeSpan.Zero)
        {
            if (!IsDead)
                step();
            return;
        }

        _world.Coverage.Count("fault: pause in the middle of a step");
        if (node.HasGoodWallClock)
            node.Uptime.Suspend(pause);
        _world.After(pause, () =>
        {
            if (!IsDead)
                step();
        });
    }

    private void Write(object @event, Action accepted)
    {
        if (_isWriting)
            throw new ViolationException($"incarnation {id} writes twice at a time");
        _isWriting = true;
        var sequenceNr = ++_highest;
        cluster.Journal.Write(
            id,
            sequenceNr,
            @event,
            () => node.IsCut || IsDead,
            cluster.AttemptTimeout,
            cluster.CallDeadline,
            outcome =>
                Handle(() =>
                {
                    _isWriting = false;
                    _world.Trace($"incarnation {id}: {@event} as {sequenceNr}: {outcome}");
                    if (outcome == WriteOutcome.Accepted)
                        accepted();
                    else
                        Crash();
                })
        );
    }
}
