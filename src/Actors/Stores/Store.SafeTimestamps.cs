using Akka.Actor;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The part of the store that runs the rounds of <see cref="SafeTimestamps"/>, each with a new timestamp from PD.
/// </summary>
internal sealed partial class Store
{
    private sealed class NextRound
    {
        public static readonly NextRound Instance = new();
    }

    private readonly HashSet<ulong> _watchedRegions = [];
    private SafeTimestamps _safeTimestamps = null!;
    private bool _isRoundForAll;

    private void BeginRounds()
    {
        _safeTimestamps = new SafeTimestamps(
            _services.StoreId,
            _services.Progress,
            _settings.Store.SafeTsInterval * 60,
            to => _services.Links.GetValueOrDefault(to)?.Tell(StoreLink.WantsSafeTs.Instance),
            (regionId, timestamp) => _services.Router.Find(regionId)?.Tell(new PeerMessage.Resolve(timestamp), Self),
            (to, request) => _services.Links.GetValueOrDefault(to)?.Tell(request)
        );
        Timers.StartPeriodicTimer("safe-ts", NextRound.Instance, _settings.Store.SafeTsInterval);
    }

    private bool OnRound(object message)
    {
        switch (message)
        {
            case NextRound:
                _isRoundForAll = _safeTimestamps.Tick(_services.Clock.Now);
                if (_isRoundForAll)
                    _pd.Tell(new TsoRequest { Header = PdHeader(), Count = 1 }, Self);
                return true;
            case FeedServer.RoundWanted wanted:
                _watchedRegions.UnionWith(wanted.RegionIds);
                _pd.Tell(new TsoRequest { Header = PdHeader(), Count = 1 }, Self);
                return true;
            case TsoResponse when !IsFromPd:
                return true;
            case TsoResponse { Header.Error: null } issued:
                var timestamp = (ulong)TimestampLayout.Compose(issued.Timestamp.Physical, issued.Timestamp.Logical);
                _safeTimestamps.Begin(timestamp, _isRoundForAll ? null : _watchedRegions);
                _isRoundForAll = false;
                _watchedRegions.Clear();
                return true;
            case TsoResponse:
                return true;
            case SafeTsAnswer resolved:
                _safeTimestamps.Resolved(resolved.Question, resolved.Limit);
                return true;
            default:
                return false;
        }
    }

    protected override void OnSafeTs(StoreRaftBatch batch)
    {
        if (batch.WantsSafeTs)
            _safeTimestamps.NoteDemand(_services.Clock.Now);
        if (batch.CheckLeader is { } request)
            _services.Links.GetValueOrDefault(batch.Header.FromStoreId)?.Tell(_safeTimestamps.Answer(request));
        if (batch.LeadersChecked is { } response)
            _safeTimestamps.Checked(batch.Header.FromStoreId, response);
    }
}
