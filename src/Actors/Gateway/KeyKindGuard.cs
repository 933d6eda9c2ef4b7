using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Stores;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Transactions;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// Enforces that an API v1 cluster has either raw or transactional keys (<see cref="KeyKindRecorder"/>), and refuses
/// requests for the other kind. The first write decides the kind. Until the store knows the decision, writes wait here.
/// </summary>
internal sealed class KeyKindGuard(IActorRef gateway, GatewaySettings settings)
{
    /// <summary>The store did not learn the kind of keys in time.</summary>
    public sealed record KeyKindTimedOut;

    private readonly record struct Waiting(IRegionRequest Message, RegionRequest Request, RequestScope Scope);

    /// <summary>The waiting writes. Their number is limited by the gateway's admission.</summary>
    private List<Waiting> _waiting = [];

    /// <returns>True if the request may continue. False if it was refused, or has to wait.</returns>
    public bool Admit(IRegionRequest message, RegionRequest request, RequestScope scope, StoreHandle store)
    {
        var kind = RequestFactory.KeysOf(message);
        if (kind == KeyKind.Unknown || kind == store.Keys.KeyKind)
            return true;
        if (store.Keys.KeyKind != KeyKind.Unknown)
        {
            Refuse(new Waiting(message, request, scope), store.Keys.KeyKind);
            return false;
        }

        // Only a write to a region of this store decides the kind of keys.
        if (request is ReadRequest || store.Router.Find(request.Context.RegionId) is null)
            return true;
        _waiting.Add(new Waiting(message, request, scope));
        if (_waiting.Count == 1)
        {
            store
                .Actor.Ask<KeyKindRecorder.Known>(new KeyKindRecorder.Choose(kind, gateway), settings.AttemptTimeout)
                .PipeTo(gateway, failure: _ => new KeyKindTimedOut());
        }

        return false;
    }

    /// <summary>
    /// Releases all waiting writes, after the store has responded or timed out. Fails those that may not continue.
    /// </summary>
    /// <returns>The requests that may continue.</returns>
    public IEnumerable<RegionRequest> Take(object response)
    {
        var waiting = _waiting;
        _waiting = [];
        foreach (var one in waiting)
        {
            if (response is not KeyKindRecorder.Known known)
                one.Request.Fail(
                    RegionErrors.ServerIsBusy(
                        "PD has not yet recorded whether this cluster has raw or transactional keys",
                        PeerConfig.BusyBackoff
                    )
                );
            else if (known.Kind == RequestFactory.KeysOf(one.Message))
                yield return one.Request;
            else
                Refuse(one, known.Kind);
        }
    }

    private static void Refuse(Waiting request, KeyKind chosen)
    {
        var (these, others) = chosen == KeyKind.Raw ? ("raw", "transactional") : ("transactional", "raw");
        request.Scope.Responder.Respond(
            request.Scope.Fail(
                request.Message,
                $"this cluster of API mode v1 stores only {these} keys, because its first write was {these}, "
                    + $"and refuses {others} requests. Use another cluster for these, "
                    + "or one created with tikv.pd.api-version = v2 (--api v2), which stores both kinds"
            )
        );
    }
}
