using Akka.Actor;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>Runs the rounds of <see cref="SafeTsAdvancer"/>, each with a new timestamp from PD.</summary>
internal sealed class SafeTsRounds(
    OwnerActorContext host,
    StoreContext store,
    PeerRouter router,
    StoreTransport transport,
    TimeSpan interval
)
{
    private sealed record NextRound;

    private readonly HashSet<ulong> _watchedRegions = [];
    private readonly SafeTsAdvancer _safeTimestamps = new(
        store.StoreId,
        store.Progress,
        interval * 60,
        to => transport.FindLink(to)?.Tell(new StoreLink.WantsSafeTs()),
        (regionId, timestamp) => router.Find(regionId)?.Tell(new PeerMessage.Resolve(timestamp), host.Self),
        (to, request) => transport.FindLink(to)?.Tell(request)
    );
    private bool _isRoundForAll;

    public void Start() => host.Timers.StartPeriodicTimer("safe-ts", new NextRound(), interval);

    public bool Receive(object message)
    {
        switch (message)
        {
            case NextRound:
                _isRoundForAll = _safeTimestamps.Tick(store.Now);
                if (_isRoundForAll)
                    host.TellPd(new TsoRequest { Header = store.PdHeader(), Count = 1 });
                return true;
            case FeedServer.RoundWanted wanted:
                _watchedRegions.UnionWith(wanted.RegionIds);
                host.TellPd(new TsoRequest { Header = store.PdHeader(), Count = 1 });
                return true;
            case TsoResponse { Header.Error: null } issued:
                var timestamp = (ulong)TimestampLayout.Compose(issued.Timestamp.Physical, issued.Timestamp.Logical);
                _safeTimestamps.Begin(timestamp, _isRoundForAll ? null : _watchedRegions);
                _isRoundForAll = false;
                _watchedRegions.Clear();
                return true;
            case ResolveTsResponse resolved:
                _safeTimestamps.Resolved(resolved.Request, resolved.Limit);
                return true;
            default:
                return false;
        }
    }

    public void OnBatch(StoreRaftBatch batch)
    {
        if (batch.WantsSafeTs)
            _safeTimestamps.NoteDemand(store.Now);
        if (batch.CheckLeader is { } request)
            transport.FindLink(batch.Header.FromStoreId)?.Tell(_safeTimestamps.Respond(request));
        if (batch.LeadersChecked is { } response)
            _safeTimestamps.Checked(batch.Header.FromStoreId, response);
    }
}
