using Akka.Actor;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The part of the store that decides between raw and transactional keys. In API mode v1 a cluster has only one kind,
/// because neither could tell its rows from the other's. The first write decides. PD records the kind, then this store
/// records it, and only then the write is accepted. Other stores learn the kind with their next heartbeat, or at their
/// own first write.
/// </summary>
internal sealed partial class Store
{
    /// <summary>
    /// Sent by the gateway before the first write. Answered once PD and this store have recorded the kind.
    /// </summary>
    public sealed record ChooseKeyKind(KeyKind Kind);

    /// <param name="Kind">The kind that was chosen first, on any store.</param>
    public sealed record KeyKindKnown(KeyKind Kind);

    /// <summary>
    /// The last sender of <see cref="ChooseKeyKind"/>. One is enough: there is only one gateway, and it asks again
    /// after a timeout.
    /// </summary>
    private IActorRef? _keyKindRequester;

    private bool MustLearnKeyKind => _services is { ApiVersion: APIVersion.V1, KeyKind: KeyKind.Unknown };

    private void RecordKeyKind(KeyKind kind)
    {
        _keyKindRequester = Sender;
        if (MustLearnKeyKind)
            _pd.Tell(new ChooseKeyKindRequest { Header = PdHeader(), KeyKind = kind }, Self);
        else
            ReplyWithKeyKind();
    }

    private void LearnKeyKind(KeyKind kind)
    {
        if (kind == KeyKind.Unknown || !MustLearnKeyKind)
            return;
        var engines = _services.Engines;
        _slowWorker.Tell(new SlowWorker.Run("recording which keys the cluster has", () =>
            {
                engines.SetKeyKind(kind);
                return new KeyKindKnown(kind);
            }));
    }

    private void OnRecorded(KeyKind kind)
    {
        _services.KeyKind = kind;
        ReplyWithKeyKind();
    }

    private void ReplyWithKeyKind()
    {
        _keyKindRequester?.Tell(new KeyKindKnown(_services.KeyKind));
        _keyKindRequester = null;
    }
}
