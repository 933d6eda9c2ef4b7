using Akka.Actor;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Decides between raw and transactional keys. In API mode v1 a cluster has only one kind, because neither could
/// distinguish its rows from the other's. The first write decides. PD records the kind, then this store records it, and
/// only then the write is accepted. Other stores learn the kind with their next heartbeat, or at their own first write.
/// </summary>
internal sealed class KeyKindRecorder(
    OwnerActorContext host,
    StoreContext store,
    KeyKindClassifier keys,
    StoreEngines engines
)
{
    /// <summary>
    /// Sent by the gateway before the first write. Answered once PD and this store have recorded the kind.
    /// </summary>
    public sealed record Choose(KeyKind Kind, IActorRef Gateway);

    /// <param name="Kind">The kind that was chosen first, on any store.</param>
    public sealed record Known(KeyKind Kind);

    /// <summary>The sender of the latest <see cref="Choose"/> of each gateway.</summary>
    private readonly Dictionary<IActorRef, IActorRef> _waiting = [];

    public bool Receive(object message)
    {
        switch (message)
        {
            case Choose choice:
                _waiting[choice.Gateway] = host.Sender;
                if (keys.KnowsKeyKind)
                    Reply();
                else
                    host.TellPd(new ChooseKeyKindRequest { Header = store.PdHeader(), KeyKind = choice.Kind });
                return true;
            case ChooseKeyKindResponse { Header.Error: null } response:
                Record(response.KeyKind);
                return true;
            case GetClusterIdentityResponse identity when identity.Header.ClusterId == store.ClusterId:
                Record(identity.KeyKind);
                return true;
            case Known:
                Reply();
                return true;
            default:
                return false;
        }
    }

    public void AskIfUnknown()
    {
        if (!keys.KnowsKeyKind)
            host.TellPd(new GetClusterIdentityRequest { Header = new() });
    }

    private void Record(KeyKind kind)
    {
        if (kind == KeyKind.Unknown || keys.KnowsKeyKind)
            return;
        host.RunSlow("recording which keys the cluster has", () =>
        {
            engines.SetKeyKind(kind);
            return new Known(kind);
        });
    }

    private void Reply()
    {
        foreach (var sender in _waiting.Values)
            sender.Tell(new Known(keys.KeyKind));
        _waiting.Clear();
    }
}
