using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>A raw or transactional read whose response goes to a client.</summary>
internal abstract class ClientRead(IRegionRequest request, TimeSpan deadline, RequestScope scope)
    : ReadRequest(request.Context, deadline)
{
    protected IRegionRequest Message => request;

    protected RequestScope Scope => scope;

    public override (int Bytes, int Rows) Sent => scope.Sent;

    public override bool IsCanceled => scope.Responder.IsCanceled;

    public override void Fail(Error error) => scope.Responder.Respond(RequestScope.Fail(request, error));

    public override void FailRead(string reason) => scope.Responder.Respond(scope.Fail(request, reason));

    protected void FailKey(KeyError error) => scope.Responder.Respond(RequestScope.Fail(request, error));
}

/// <summary>A read at a timestamp, with the isolation level of the request's context.</summary>
internal abstract class SnapshotRead(
    IRegionRequest request,
    ulong version,
    TimeSpan deadline,
    RequestScope scope,
    bool needsCommitTs = false
) : ClientRead(request, deadline, scope)
{
    protected ReadView View { get; } = new(version, request.Context, needsCommitTs);

    public sealed override ulong ReadTs => View.Timestamp;

    public sealed override bool IsOfSnapshot => true;

    public sealed override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var safePoint = peer.Region.GcSafePoint;
        // A follower's appliers may be ahead of the region state with which the peer checked the read,
        // so the safe point may be higher already. On a leader that happens only when an import discards its rows.
        if (
            (Context.ReplicaRead || Context.StaleRead || peer.Region.IsImporting)
            && snapshot.ReadRegionState(peer.Region.Id) is { Region: { } stored }
        )
            safePoint = Math.Max(safePoint, stored.GcSafePoint);
        if (View.Timestamp < safePoint)
            FailRead(BelowSafePointError.Describe(View.Timestamp, safePoint));
        else
            Read(snapshot, peer, clock);
    }

    /// <inheritdoc cref="ReadRequest.Execute"/>
    protected abstract void Read(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock);
}
