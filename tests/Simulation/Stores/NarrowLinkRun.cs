using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using KeyRanges = TiKvActors.Protocol.Keys.KeyRanges;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Narrows links at random while the nemesis works. At the end of the run it narrows all links and overloads them with
/// a burst of writes. That must cause no election, and each write must succeed or be refused in time.
/// </summary>
internal sealed class NarrowLinkRun(StoreCluster cluster, StoreNemesis nemesis)
{
    public static readonly IReadOnlyList<string> Probes =
    [
        "links: full",
        "links: appends reassembled",
        "links: snapshot chunks carried",
        "links: large writes done",
        "links: large writes refused",
        "links: small writes done",
    ];

    private const int SmallBytes = 10;

    private readonly World _world = cluster.World;
    private long _electionsBefore;
    private int _unanswered;
    private int _largeDone;

    public bool IsDone => _unanswered == 0;

    private long Elections => cluster.Stores.Sum(store => store.Counters.ElectionsWon.Value);

    public void Start()
    {
        var store = _world.Pick(cluster.Stores);
        cluster.Network.Narrow(store.Id, _world.Pick([2, 5, 20]));
        _world.After(_world.Between(cluster.Timeout, 8 * cluster.Timeout), () =>
        {
            cluster.Network.Widen(store.Id);
            if (!nemesis.IsDone)
                Start();
        });
    }

    public void StartBurst()
    {
        _electionsBefore = Elections;
        foreach (var store in cluster.Stores)
            cluster.Network.Narrow(store.Id, megabits: 10 * (cluster.Stores.Count - 1));

        // The first region gets only small writes, unless it is the only one.
        var keys = Enumerable.Range(0, cluster.Keys.Count).Where(key => LeaderOf(key) != LeaderOf(0)).ToList();
        for (var i = 0; i < 10 && keys.Count > 0; i++)
            Put(key: 0, SmallBytes, after: i * 0.4, within: 1);
        if (keys.Count == 0)
            keys.Add(0);

        // The limits are the client's default timeouts.
        if (_world.Chance(0.5))
        {
            Put(_world.Pick(keys), 6_000_000 / SimLinks.Scale, after: 0, within: 14);
            return;
        }

        for (var i = 0; i < 200; i++)
            Put(_world.Pick(keys), 200_000 / SimLinks.Scale, after: i / 50, within: 3.375);
    }

    public void Check()
    {
        Check(Elections == _electionsBefore, $"the burst has caused {Elections - _electionsBefore} elections");
        Check(_largeDone > 0, "no large write has succeeded");
    }

    private SimPeer? LeaderOf(int key) =>
        cluster.Leaders().Find(leader => KeyRanges.Contains(leader.Shell.Peer!.Region, cluster.Keys.Region[key]));

    /// <summary>Schedules a write. Its times are in election timeouts.</summary>
    private void Put(int key, int bytes, double after, double within)
    {
        var leader = LeaderOf(key)!;
        var request = new RawPutRequest
        {
            Context = new Context(leader.Shell.Peer!.Replica.CurrentContext()) { ApiVersion = cluster.Mode },
            Key = cluster.Keys.Request[key],
            Value = ByteString.CopyFrom(new byte[bytes]),
        };
        var sentAt = _world.Now + after * cluster.Timeout;
        var responder = new Responder(error =>
        {
            _unanswered--;
            var time = (_world.Now - sentAt) / cluster.Timeout;
            if (_world.IsTracing)
                _world.Trace(
                    $"burst: region {leader.RegionId} on store {leader.Store.Id}, {time:0.0} timeouts: {error}"
                );
            var isLarge = bytes > SmallBytes;
            Check(time < within, $"a write of {bytes} bytes has taken {time:0.0} election timeouts");
            Check(error is null || (isLarge && error.ServerIsBusy is not null), $"a write of {bytes} bytes: {error}");
            _world.Coverage.Count(
                $"links: {(isLarge ? "large" : "small")} writes {(error is null ? "done" : "refused")}"
            );
            if (isLarge && error is null)
                _largeDone++;
        });
        var scope = new RequestScope(
            responder,
            cluster.Mode,
            RequestScope.DefaultMaxResponseBytes,
            IRegionEventListener.None
        );
        _unanswered++;
        _world.After(after * cluster.Timeout, () => leader.Store.Handle(request, _ => scope, within));
    }

    private void Check(bool holds, string violation) => cluster.Checker.Check(holds, () => $"links: {violation}");

    private sealed class Responder(Action<Protocol.Errorpb.Error?> onResponse) : IResponder
    {
        public void Respond(IMessage response) => onResponse(((IRegionResponse)response).RegionError);
    }
}
