using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;
using CmdType = TiKvActors.Protocol.RaftCmdpb.CmdType;
using Request = TiKvActors.Protocol.RaftCmdpb.Request;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Deletes all versions and locks in ranges of region keys, without regard to transactions.</summary>
internal sealed class DestroyRange(
    IRegionRequest request,
    IEnumerable<(ByteString Start, ByteString End)> ranges,
    TimeSpan deadline,
    RequestScope scope
) : RangeDeletionRequest(request.Context, deadline)
{
    public override IReadOnlyList<Request> Mutations { get; } =
    [
        .. ranges.SelectMany(range =>
            ColumnFamilies.OfData.Select(family => new Request
            {
                CmdType = CmdType.DeleteRange,
                DeleteRange = new()
                {
                    Cf = ColumnFamilies.NameOf(family),
                    StartKey = range.Start,
                    EndKey = range.End,
                },
            })
        ),
    ];

    public override int Bytes => 0;

    public override void Stamp(ulong timestamp)
    {
        foreach (var range in Mutations.Select(m => m.DeleteRange))
        {
            if (
                range.Cf != ColumnFamilies.NameOf(ColumnFamily.Write)
                || (!range.EndKey.IsEmpty && range.StartKey == range.EndKey)
            )
                continue;
            range.CommitTs = timestamp;
            // A destroyed range is never read again, so it doesn't invalidate a backup.
            range.RangeDeletedAt = request is UnsafeDestroyRangeRequest ? 0 : timestamp;
        }
    }

    public override void Succeed() => scope.Responder.Respond(ResponseTypeLookup.ResponseTo(request));

    public override void Fail(Error error) => scope.Responder.Respond(RequestScope.Fail(request, error));
}
