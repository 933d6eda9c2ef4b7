using Akka.Actor;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.Heat;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Heat;

/// <summary>
/// <c>/user/tikv/heat</c>: records the load and size of the regions that the node's store leads, and merges the records
/// of all nodes into heat maps. It reads the counters of the peers itself, so it sends nothing to them, to the store or
/// to PD.
/// </summary>
/// <param name="counters">Null on a node without a store.</param>
/// <param name="storeAddresses">Returns host:port of the cluster's stores, as far as the node knows.</param>
internal sealed class HeatMapCollector(
    StoreCounters? counters,
    Func<IEnumerable<string>> storeAddresses,
    MonotonicClock clock
) : UntypedActor, IWithTimers
{
    public const string Name = "heat";

    private sealed record Record;

    private static readonly TimeSpan _nodeTimeout = TimeSpan.FromSeconds(1.5);

    private readonly HeatRecorder _recorder = new();

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(
        StoreCounters? counters,
        Func<IEnumerable<string>> storeAddresses,
        MonotonicClock clock
    ) =>
        Akka
            .Actor.Props.Create(() => new HeatMapCollector(counters, storeAddresses, clock))
            .WithDispatcher("tikv.internal.dispatchers.slow");

    protected override void PreStart()
    {
        if (counters is not null)
            ScheduleRecord();
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Record:
                _recorder.Record(clock.UnixMilliseconds, [.. counters!.Leaderships.TakeAll().Select(Read)]);
                ScheduleRecord();
                break;
            case HeatRecordsRequest request:
                Sender.Tell(_recorder.Respond(request));
                break;
            case HeatMapRequest request when HeatMapBuilder.Validate(request) is null:
                GatherAsync(Context.System, FindNodes(), request).PipeTo(Sender);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void ScheduleRecord() =>
        Timers.StartSingleTimer(nameof(Record), new Record(), HeatRecorder.UntilNextRecord(clock.UnixMilliseconds));

    private static RegionLoadSample Read(SharedLeaderState leadership)
    {
        var load = leadership.TakeLoad();
        return new RegionLoadSample(
            leadership.StartKey,
            leadership.EndKey,
            load.ReadRows,
            load.WrittenRows,
            load.ReadBytes,
            load.WrittenBytes,
            leadership.Bytes
        );
    }

    /// <summary>
    /// Returns the members of the Akka cluster, and the stores. A store that has crashed is no longer a member.
    /// </summary>
    private List<string> FindNodes()
    {
        var system = (ExtendedActorSystem)Context.System;
        var members = AkkaCluster.Get(system).State.Members.Select(m => m.Address);
        var addresses = members.Append(system.Provider.DefaultAddress).Select(a => a.HostAndPort());
        return [.. addresses.Union(storeAddresses()).Order(StringComparer.Ordinal)];
    }

    private static async Task<HeatMap> GatherAsync(ActorSystem system, List<string> nodes, HeatMapRequest request)
    {
        var query = new HeatRecordsRequest
        {
            Metric = request.Metric,
            FromMillis = request.FromMillis,
            ToMillis = request.ToMillis,
        };
        // The grid is computed on the thread pool, even if all nodes have answered already.
        var responses = await Task.WhenAll(nodes.Select(node => AskAsync(system, node, query)))
            .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var map = HeatMapBuilder.Join(request, [.. responses.OfType<HeatRecordsResponse>()]);
        map.MissingNodes.Add(nodes.Where((_, i) => responses[i] is null));
        return map;
    }

    /// <returns>Null if there is no response in time, or the connection is lost.</returns>
    private static async Task<HeatRecordsResponse?> AskAsync(ActorSystem system, string node, HeatRecordsRequest query)
    {
        if (NodeConnections.Get(system).LossOf(node) is not { } loss)
            return null;
        return await system
            .ActorAt(node, Name)
            .TryAskAsync<HeatRecordsResponse>(query, _nodeTimeout, loss)
            .ConfigureAwait(false);
    }
}
