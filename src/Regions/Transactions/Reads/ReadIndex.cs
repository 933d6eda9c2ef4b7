using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Returns the log index up to which a replica must have applied the log before it reads at a timestamp. Everything
/// that is committed below that timestamp is applied then.
/// </summary>
internal sealed class ReadIndex(ReadIndexRequest request, TimeSpan deadline, RequestScope scope)
    : ReadIndexOnlyRequest(request.Context, deadline)
{
    public override ulong ReadTs => request.StartTs;

    /// <summary>Always true, because the replica may read any key.</summary>
    public override bool MayReadAny(SortedKeys keys) => true;

    /// <summary>A request without a timestamp comes from a watcher, which may follow a region that is fenced.</summary>
    public override Error? CheckOpen(Protocol.Metapb.Region region) => ReadTs == 0 ? null : base.CheckOpen(region);

    public override void Succeed(ulong readIndex) =>
        scope.Responder.Respond(new ReadIndexResponse { ReadIndex = readIndex });

    public override void Fail(Error error) => scope.Responder.Respond(new ReadIndexResponse { RegionError = error });

    public override void FailRead(string reason) => scope.Responder.Respond(scope.Fail(request, reason));
}
