using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The part of the store that talks to PD: identity, registration, the first region, heartbeats, and the addresses of
/// other stores. Requests are repeated until PD answers. A store that has an identity serves its regions without
/// waiting for PD.
/// </summary>
internal sealed partial class Store
{
    private sealed class Ask
    {
        public static readonly Ask Instance = new();
    }

    private sealed class SendHeartbeats
    {
        public static readonly SendHeartbeats Instance = new();
    }

    private sealed class ReportRegionsDue
    {
        public static readonly ReportRegionsDue Instance = new();
    }

    private sealed record IdentWritten(StoreIdent Ident);

    private sealed record FirstPeerWritten(ulong RegionId, PeerStart? Start);

    private ulong _clusterId;
    private APIVersion _apiVersion;
    private bool _isRegistered;
    private bool _isBootstrapped;
    private RegionReports _reports = null!;

    /// <summary>The address from which each store last sent, if it is the store's registered one.</summary>
    private readonly Dictionary<ulong, Address> _senderAddresses = [];
    private TimeSpan _storesAskedAt;

    private LoadTotals _reportedLoad;

    // Seconds since 1970 UTC.
    private ulong _loadReportedAt;
    private ulong _startedAt;

    /// <summary>How often the store asks PD whether the cluster's other initial stores have registered.</summary>
    private static readonly TimeSpan _bootstrapCheckInterval = TimeSpan.FromMilliseconds(100);

    private RequestHeader PdHeader() =>
        new() { ClusterId = _services?.ClusterId ?? _clusterId, SenderId = _services?.StoreId ?? 0 };

    // ---- Joining: a directory without a store's identity

    private void Join()
    {
        Become(Joining);
        Timers.StartPeriodicTimer("ask", Ask.Instance, TimeSpan.Zero, _settings.Store.PdRetryInterval);
    }

    private void Joining(object message)
    {
        switch (message)
        {
            case IPdResponse when !IsFromPd:
                break;
            case Ask when _clusterId == 0:
                _pd.Tell(new GetClusterIdentityRequest { Header = new RequestHeader() }, Self);
                break;
            case Ask:
                _pd.Tell(new AllocIDRequest { Header = PdHeader(), Count = 1 }, Self);
                break;
            case GetClusterIdentityResponse { Header: { Error: null, ClusterId: not 0 } } identity when _clusterId == 0:
                _clusterId = identity.Header.ClusterId;
                _apiVersion = identity.ApiVersion;
                Self.Tell(Ask.Instance);
                break;
            case AllocIDResponse { Header.Error: null } allocated:
                // If a second answer arrives, its id stays unused.
                Timers.Cancel("ask");
                Become(WritingIdent);
                var ident = new StoreIdent
                {
                    ClusterId = _clusterId,
                    StoreId = allocated.Id,
                    ApiVersion = _apiVersion,
                };
                var engines = _node.Engines;
                _slowWorker.Tell(new SlowWorker.Run("writing the store's identity", () =>
                    {
                        engines.SetIdent(ident);
                        return new IdentWritten(ident);
                    }));
                break;
            case StoreRaftBatch or SnapshotChunkRequest or GetClusterIdentityResponse or AllocIDResponse:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void WritingIdent(object message)
    {
        switch (message)
        {
            case IdentWritten written:
                Load(written.Ident);
                break;
            case JobFailed failed:
                throw new PeerFailedException(failed.What, failed.Cause);
        }
    }

    // ---- Registration

    private void BeginRegistration()
    {
        _startedAt = _loadReportedAt = _services.Clock.UnixSeconds;
        _reports = new RegionReports(_services.Counters.Leaderships, SendReport);
        LearnAddresses(_node.StoresFile.Read());
        Timers.StartPeriodicTimer("ask", Ask.Instance, TimeSpan.Zero, _settings.Store.PdRetryInterval);
        Timers.StartPeriodicTimer("heartbeat", Heartbeat.Instance, _settings.Store.PdHeartbeatInterval);
        Timers.StartPeriodicTimer("regions", ReportRegionsDue.Instance, _settings.Store.RegionHeartbeatInterval);
    }

    private sealed class Heartbeat
    {
        public static readonly Heartbeat Instance = new();
    }

    /// <summary>Returns the state of the store, and its load since the last call.</summary>
    private StoreStats TakeStats()
    {
        var counters = _services.Counters;
        var disk = _node.Disk;
        var engines = _services.Engines;
        var now = (ulong)_services.Clock.UnixSeconds;
        var load = new LoadTotals(
            counters.WrittenBytes,
            counters.WrittenRows,
            counters.ReadBytes,
            counters.ReadRows,
            0,
            0
        );
        var since = load - _reportedLoad;
        var stats = new StoreStats
        {
            StoreId = _services.StoreId,
            RegionCount = (uint)_peers.Count,
            Capacity = (ulong)disk.Capacity,
            Available = (ulong)disk.Available,
            UsedSize = (ulong)engines.UsedBytes,
            StartTime = (uint)_startedAt,
            BytesWritten = (ulong)since.WrittenBytes,
            KeysWritten = (ulong)since.WrittenRows,
            BytesRead = (ulong)since.ReadBytes,
            KeysRead = (ulong)since.ReadRows,
            Interval = new TimeInterval { StartTimestamp = _loadReportedAt, EndTimestamp = now },
            SlowScore = (ulong)_services.SlowScore,
            MaxReceivingSnapCount = (uint)_settings.Snapshot.MaxReceiving,
            DamagedRegionsId = { _damaged.RegionIds },
            DamagedPeersId = { _damaged.PeerIds },
            Damage = engines.Data.Damage ?? _damaged.FirstDamage ?? "",
        };
        _reportedLoad = load;
        _loadReportedAt = now;
        return stats;
    }

    private void SendStoreHeartbeat() =>
        _pd.Tell(
            new StoreHeartbeatRequest
            {
                Header = PdHeader(),
                Stats = TakeStats(),
                Address = _address,
                IsStopping = IsStopping,
            },
            Self
        );

    /// <summary>Tells PD at once, so that it doesn't transfer leaders back to this store.</summary>
    protected override void OnHandOver() => SendStoreHeartbeat();

    protected override void OnDamage() => SendStoreHeartbeat();

    private bool OnPlacement(object message)
    {
        switch (message)
        {
            case Ask when !_isRegistered:
                _pd.Tell(new GetClusterIdentityRequest { Header = new RequestHeader() }, Self);
                Register();
                return true;
            case Ask when !_isBootstrapped:
                _pd.Tell(new IsBootstrappedRequest { Header = PdHeader() }, Self);
                return true;
            case Ask:
                Timers.Cancel("ask");
                AskForStores();
                AskForSafePoints();
                return true;
            case Heartbeat:
                SendStoreHeartbeat();
                AskForStores();
                // After the loss of other sites, a recovery tells from this file how old the replicas here are.
                if (_services.Topology.HasRemoteStores)
                    _node.StoresFile.Write(_node.KnownStores, _slowWorker, Self, _log);
                if (MustLearnKeyKind)
                    _pd.Tell(new GetClusterIdentityRequest { Header = new RequestHeader() }, Self);
                AskForSafePoints();
                return true;
            case SendHeartbeats:
                _reports.SendUrgent(_services.Clock.Now);
                return true;
            case ReportRegionsDue:
                _reports.Poll();
                return true;
            case IPdResponse when !IsFromPd:
                return true;
            case RegionHeartbeatsResponse { Header.Error: null } response:
                OnHeartbeatsAnswered(response);
                return true;
            case StorePeersResponse { Header.Error: null } recovery:
                OnRecovery(recovery);
                return true;
            case RegionsRead read:
                ReportRegions(read);
                return true;
            case GetClusterIdentityResponse identity:
                CheckIdentity(identity);
                return true;
            case ChooseKeyKind choice:
                RecordKeyKind(choice.Kind);
                return true;
            case ChooseKeyKindResponse { Header.Error: null } response:
                LearnKeyKind(response.KeyKind);
                return true;
            case KeyKindKnown recorded:
                OnRecorded(recorded.Kind);
                return true;
            case PutStoreResponse { Header: var header } when IsRemoval(header):
                EndRemoved(header.Error.Message, isPlanned: false);
                return true;
            case StoreHeartbeatResponse response when IsRemoval(response.Header):
                var isDrained = response.State == Protocol.Metapb.NodeState.Removed;
                EndRemoved(response.Header.Error.Message, isPlanned: isDrained && _isRegistered);
                return true;
            // PD has registered another process or address for the store, or doesn't know the store.
            case StoreHeartbeatResponse { Header.Error: { Type: not ErrorType.NotBootstrapped } } when _isRegistered:
                _isRegistered = false;
                _node.StoreAcceptance = Acceptance.Awaited;
                Timers.StartPeriodicTimer("ask", Ask.Instance, TimeSpan.Zero, _settings.Store.PdRetryInterval);
                return true;
            case StoreHeartbeatResponse { Header.Error: null } response:
                _node.PdTime.LearnMajority((long)response.MajoritySeconds);
                return true;
            case PutStoreResponse { ServedAt.Length: > 0 } response:
                End(
                    $"{response.Header.Error.Message}. "
                        + $"The directory {_node.Engines.Directory} of this node at {_address} has the same identity, "
                        + "so it may be a copy. For a new store, start the node with an empty directory. "
                        + "To move the store, stop the other process first"
                );
                return true;
            case PutStoreResponse response:
                OnRegistered(response);
                return true;
            case IsBootstrappedResponse { Bootstrapped: true, FirstRegion: not null } response:
                OnBootstrapped(response.FirstRegion);
                return true;
            case IsBootstrappedResponse { Header.Error: null }:
                // PD waits for other stores. They usually register within moments.
                Timers.StartSingleTimer("not-bootstrapped", Ask.Instance, _bootstrapCheckInterval);
                return true;
            case GetAllStoresResponse { Header.Error: null } response:
                OnStores(response.Stores);
                return true;
            case GetGCStateResponse { Header.Error: null, GcState: { } state } answer:
                _node.SafePoints.Learn(state.TxnSafePoint, state.GcSafePoint);
                _node.PdTime.Learn((long)answer.NowMillis);
                _collector.Tell(GarbageCollector.SafePointReported.Instance);
                return true;
            case FirstPeerWritten written:
                _peers.FirstWritten(written.RegionId, written.Start);
                return true;
            case RegionHeartbeatsResponse
            or StorePeersResponse
            or ChooseKeyKindResponse
            or IsBootstrappedResponse
            or GetAllStoresResponse
            or GetGCStateResponse
            or StoreHeartbeatResponse
            or AllocIDResponse:
                return true;
            default:
                return StoresFile.IsWritten(message);
        }
    }

    /// <summary>
    /// Whether the sender is PD. Any process that can connect to the port can send messages that look like PD's
    /// answers.
    /// </summary>
    private bool IsFromPd => PdSingleton.IsPdPath(Sender.Path);

    private void Register() =>
        _pd.Tell(
            new PutStoreRequest
            {
                Header = PdHeader(),
                Store = Describe(),
                Incarnation = Incarnation,
            },
            Self
        );

    private Protocol.Metapb.Store Describe() =>
        new()
        {
            Id = _services.StoreId,
            Address = _address,
            ClientAddress = _clients.Store,
            StatusAddress = _clients.Status,
            State = StoreState.Up,
            Version = TikvVersion.Text,
            NodeState = Protocol.Metapb.NodeState.Serving,
            Labels = { _settings.Store.Labels },
        };

    private void CheckIdentity(GetClusterIdentityResponse identity)
    {
        if (identity.Header.ClusterId == _services.ClusterId)
            LearnKeyKind(identity.KeyKind);
        if (identity.Header.ClusterId != 0 && identity.Header.ClusterId != _services.ClusterId)
        {
            OnRefused(
                $"{_node.Engines.Directory} belongs to cluster {_services.ClusterId}, "
                    + $"but PD serves cluster {identity.Header.ClusterId}"
            );
        }
    }

    private void OnRefused(string why)
    {
        _node.StoreAcceptance = Acceptance.Refused($"PD refuses store {_services.StoreId}: {why}");
        if (IsNewRefusal(why))
            _log.StoreRefused(_services.StoreId, why);
    }

    private void OnRegistered(PutStoreResponse response)
    {
        if (response.Header.Error is { } error)
        {
            // If PD isn't serving yet, the store asks again. If PD belongs to another cluster, CheckIdentity reports a
            // clearer error.
            if (error.Type != ErrorType.NotBootstrapped && response.Header.ClusterId == _services.ClusterId)
                OnRefused(error.Message);
            return;
        }

        if (!_isRegistered)
        {
            _log.StoreRegistered(_services.StoreId, _services.ClusterId, _address);
            // PD places no replicas here before it knows the disk.
            Self.Tell(Heartbeat.Instance);
        }

        _isRegistered = true;
        _node.StoreAcceptance = Acceptance.Given;
        _node.Identity.NoteStoreRegistered();
        Self.Tell(Ask.Instance);
    }

    private bool IsRemoval(ResponseHeader header) =>
        header.ClusterId == _services.ClusterId && header.Error is { Type: ErrorType.StoreTombstone };

    /// <summary>
    /// Stops the store for good because it was removed from the cluster. The node's owner is informed, and stops the
    /// node.
    /// </summary>
    private void EndRemoved(string why, bool isPlanned) =>
        End(
            $"{why}. Its data directory {_node.Engines.Directory} cannot be used again: "
                + "start the node with an empty directory, and it joins as a new store",
            isPlanned
        );

    private void End(string message, bool isPlanned = false)
    {
        if (isPlanned)
            _log.StoreRemovalComplete(_services.StoreId, _node.Engines.Directory);
        else
            _log.StoreRemoved(_services.StoreId, message);
        _node.StoreAcceptance = Acceptance.Refused(message);
        Become(Removed);
        Timers.CancelAll();
        _node.Services = null;
        _node.Feeds = null;
        foreach (var child in Context.GetChildren())
            Context.Stop(child);
        _node.ReportRemoval(new NodeRemoval(message, isPlanned));
    }

    private static void Removed(object message)
    {
        // Ignore all messages: the store no longer exists.
    }

    private void OnBootstrapped(Region region)
    {
        if (_isBootstrapped)
            return;
        _isBootstrapped = true;
        AskForStores();
        CreateFirstPeer(region);
    }

    /// <summary>
    /// Creates the store's peer of a region without data, unless the region has no peer here, or has or had one
    /// already.
    /// </summary>
    private void CreateFirstPeer(Region region)
    {
        if (
            region.Peers.FirstOrDefault(p => p.StoreId == _services.StoreId) is not { } self
            || !_peers.ExpectFirst(region)
        )
            return;
        var engine = _services.Engines.Data;
        _slowWorker.Tell(
            new SlowWorker.Run($"writing the initial state of region {region.Id}", () =>
                new FirstPeerWritten(region.Id, PeerStates.WriteFirst(engine, region, self))
            )
        );
    }

    // ---- Other stores

    protected override void AskForAddresses() => AskForStores();

    /// <summary>
    /// Asks PD for the stores' addresses if a store sends from an unknown address. The store may have moved,
    /// and answers have to reach it there.
    /// </summary>
    protected override void HeardFrom(ulong storeId, bool isAccepted)
    {
        if (isAccepted && _services.Addresses.ContainsKey(storeId))
            _node.StoresFile.HeardAt[storeId] = _services.Clock.UnixMilliseconds;
        var from = Sender.Path.Address;
        if (_senderAddresses.TryGetValue(storeId, out var last) && last.Equals(from))
            return;
        if (_services.Addresses.TryGetValue(storeId, out var told) && told == from.HostAndPort())
        {
            _senderAddresses[storeId] = from;
            return;
        }

        if (_services.Clock.Now - _storesAskedAt >= _settings.Store.PdRetryInterval)
            AskForStores();
    }

    /// <summary>Collects urgent heartbeats for one tick interval, so that they share a message.</summary>
    protected override void OnHeartbeatDue(ulong regionId)
    {
        if (!_reports.HasUrgent)
            Timers.StartSingleTimer("heartbeats", SendHeartbeats.Instance, _settings.Store.TickInterval);
        _reports.AddUrgent(regionId);
    }

    private void SendReport(RegionHeartbeatsRequest request)
    {
        request.Header = PdHeader();
        _pd.Tell(request, Self);
    }

    private void OnHeartbeatsAnswered(RegionHeartbeatsResponse response)
    {
        _reports.Answered(response, _services.Clock.Now);
        foreach (var step in response.Steps)
            _services.Router.Find(step.RegionId)?.Tell(step);
        foreach (var wanted in response.Verifications)
            _services.Router.Find(wanted.RegionId)?.Tell(wanted);
        foreach (var regionId in response.Wanted)
            _services.Router.Find(regionId)?.Tell(PeerMessage.ReportToPd.Instance);
    }

    private void AskForStores()
    {
        _storesAskedAt = _services.Clock.Now;
        _pd.Tell(new GetAllStoresRequest { Header = PdHeader(), ExcludeTombstoneStores = true }, Self);
    }

    private void AskForSafePoints() =>
        _pd.Tell(new GetGCStateRequest { Header = PdHeader(), ExcludeGcBarriers = true }, Self);

    private void OnStores(IReadOnlyList<Protocol.Metapb.Store> stores)
    {
        if (LearnAddresses(stores) || stores.Count != _node.KnownStores.Count)
            _node.StoresFile.Write(stores, _slowWorker, Self, _log);
        _node.KnownStores = stores;
    }

    private bool LearnAddresses(IReadOnlyList<Protocol.Metapb.Store> stores)
    {
        _services.Topology.SetSites(stores.DistinctBy(s => s.Id).ToDictionary(s => s.Id, s => Sites.Of(s.Labels)));
        var changed = false;
        foreach (var store in stores)
        {
            if (
                store.Id == _services.StoreId
                || (_services.Addresses.TryGetValue(store.Id, out var known) && known == store.Address)
            )
                continue;
            changed = true;
            _services.Addresses[store.Id] = store.Address;
            LinkTo(store.Id);
        }

        return changed;
    }
}
