using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Membership;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Nodes;

/// <summary>Exchanges clock readings with other nodes, for <see cref="ClusterWallClock"/>.</summary>
internal sealed class ClockMonitor : UntypedActor, IWithTimers
{
    public const string Name = "clock";

    private const int MaxAsked = 6;

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(5);

    private readonly ClusterWallClock _time = NodeMonitoringData.Get(Context.System).Time;
    private readonly AkkaCluster _cluster = AkkaCluster.Get(Context.System);
    private readonly SortedSet<Address> _others = [];
    private readonly HashSet<Address> _awaited = [];
    private readonly List<ClusterWallClock.Reading> _readings = [];
    private ulong _round;
    private long _askedAt;

    private enum Step
    {
        BeginRound,
        EndRound,
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart() =>
        _cluster.Subscribe(Self, ClusterEvent.InitialStateAsEvents, typeof(ClusterEvent.IMemberEvent));

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case ClockRequest request:
                var now = TimeProvider.System.GetUtcNow();
                Sender.Tell(new ClockResponse { Round = request.Round, TimeMillis = now.ToUnixTimeMilliseconds() });
                break;
            case ClockResponse response:
                Take(response);
                break;
            case ClusterEvent.IMemberEvent change:
                Note(change.Member);
                break;
            case Step.BeginRound:
                BeginRound();
                break;
            case Step.EndRound:
                EndRound();
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void Note(Member member)
    {
        if (
            member.Address == _cluster.SelfAddress
            || !(member.HasRole(PdSingleton.Role) || member.HasRole(ClusterMembership.StoreRole))
        )
            return;
        if (member.Status is MemberStatus.Joining or MemberStatus.WeaklyUp or MemberStatus.Up)
            _others.Add(member.Address);
        else
            _others.Remove(member.Address);
        BeginRound();
    }

    private void BeginRound()
    {
        if (_others.Count == 0)
            _time.Forget();
        _round++;
        _askedAt = _time.GetTimestamp();
        _readings.Clear();
        _awaited.Clear();
        _awaited.UnionWith(_others.Except(_cluster.State.Unreachable.Select(member => member.Address)).Take(MaxAsked));
        foreach (var address in _awaited)
            Context
                .ActorSelection(Self.Path.ToStringWithAddress(address))
                .Tell(new ClockRequest { Round = _round }, Self);
        Timers.StartSingleTimer(nameof(Step), Step.EndRound, ClusterWallClock.Tolerance);
    }

    private void Take(ClockResponse response)
    {
        var now = _time.GetTimestamp();
        var roundTrip = _time.GetElapsedTime(_askedAt, now);
        // A late response would look like a clock that is behind.
        if (response.Round != _round || roundTrip > ClusterWallClock.Tolerance || !_awaited.Remove(Sender.Path.Address))
            return;
        _readings.Add(
            new ClusterWallClock.Reading(
                DateTimeOffset.FromUnixTimeMilliseconds(response.TimeMillis) + (roundTrip / 2),
                now
            )
        );
        if (_awaited.Count == 0)
            EndRound();
    }

    private void EndRound()
    {
        _time.Compare(_readings);
        Timers.StartSingleTimer(
            nameof(Step),
            Step.BeginRound,
            _awaited.Count == 0 ? _interval : ClusterWallClock.Tolerance
        );
    }
}
