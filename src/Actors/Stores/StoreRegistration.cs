using Akka.Actor;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions.Peers.Shell;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Registers a store with PD, and creates its peer of the cluster's first region. Requests are retried until PD
/// responds; the store serves its regions meanwhile.
/// </summary>
/// <param name="stop">Stops the store permanently.</param>
internal sealed class StoreRegistration(
    OwnerActorContext host,
    StoreContext store,
    PeerSupervisor peers,
    StoreResolver resolver,
    StoreHeartbeats heartbeats,
    NodeState node,
    LocalStoreStatus status,
    Protocol.Metapb.Store description,
    TimeSpan retryInterval,
    Action<NodeRemovalReason> stop
)
{
    private sealed record Ask;

    /// <summary>How often the store asks PD whether the cluster's other initial stores have registered.</summary>
    private static readonly TimeSpan _bootstrapCheckInterval = TimeSpan.FromMilliseconds(100);

    private readonly string _directory = node.Engines.Directory;
    private bool _isRegistered;
    private bool _isBootstrapped;

    public void Start() => host.Timers.StartPeriodicTimer("ask", new Ask(), TimeSpan.Zero, retryInterval);

    public bool Receive(object message)
    {
        switch (message)
        {
            case Ask when !_isRegistered:
                host.TellPd(new GetClusterIdentityRequest { Header = new RequestHeader() });
                Register();
                return true;
            case Ask when !_isBootstrapped:
                host.TellPd(new IsBootstrappedRequest { Header = store.PdHeader() });
                return true;
            case Ask:
                host.Timers.Cancel("ask");
                resolver.AskForStores();
                heartbeats.AskForSafePoints();
                return true;
            case GetClusterIdentityResponse { Header.ClusterId: not 0 and var other } when other != store.ClusterId:
                OnRefused($"{_directory} belongs to cluster {store.ClusterId}, but PD serves cluster {other}");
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
                status.Acceptance = NodeAcceptance.Awaited;
                Start();
                return true;
            case PutStoreResponse { ServedAt.Length: > 0 } response:
                End(
                    $"{response.Header.Error.Message}. "
                        + $"The directory {_directory} of this node at {description.Address} has the same identity, "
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
                host.Timers.StartSingleTimer("not-bootstrapped", new Ask(), _bootstrapCheckInterval);
                return true;
            default:
                return false;
        }
    }

    private void Register() =>
        host.TellPd(
            new PutStoreRequest
            {
                Header = store.PdHeader(),
                Store = description.Clone(),
                Incarnation = peers.Incarnation,
            }
        );

    private void OnRefused(string reason)
    {
        status.Acceptance = NodeAcceptance.Refused($"PD refuses store {store.StoreId}: {reason}");
        if (host.IsNewRefusal(reason))
            host.Log.StoreRefused(store.StoreId, reason);
    }

    private void OnRegistered(PutStoreResponse response)
    {
        if (response.Header.Error is { } error)
        {
            // If PD isn't serving yet, the store asks again. If PD belongs to another cluster, its identity gives a
            // clearer error.
            if (error.Type != ErrorType.NotBootstrapped && response.Header.ClusterId == store.ClusterId)
                OnRefused(error.Message);
            return;
        }

        if (!_isRegistered)
        {
            host.Log.StoreRegistered(store.StoreId, store.ClusterId, description.Address);
            // PD places no replicas here before it knows the disk.
            host.Self.Tell(new StoreHeartbeats.Due());
        }

        _isRegistered = true;
        status.Acceptance = NodeAcceptance.Given;
        node.Identity.NoteStoreRegistered();
        host.Self.Tell(new Ask());
    }

    private bool IsRemoval(ResponseHeader header) =>
        header.ClusterId == store.ClusterId && header.Error is { Type: ErrorType.StoreTombstone };

    /// <summary>
    /// Stops the store permanently because it was removed from the cluster. The node's owner is informed, and stops the
    /// node.
    /// </summary>
    private void EndRemoved(string reason, bool isPlanned) =>
        End(
            $"{reason}. Its data directory {_directory} cannot be used again: "
                + "start the node with an empty directory, and it joins as a new store",
            isPlanned
        );

    private void End(string message, bool isPlanned = false)
    {
        if (isPlanned)
            host.Log.StoreRemovalComplete(store.StoreId, _directory);
        else
            host.Log.StoreRemoved(store.StoreId, message);
        status.Acceptance = NodeAcceptance.Refused(message);
        stop(new NodeRemovalReason(message, isPlanned));
    }

    private void OnBootstrapped(Region region)
    {
        if (_isBootstrapped)
            return;
        _isBootstrapped = true;
        resolver.AskForStores();
        peers.CreateFirstPeer(region);
    }
}
