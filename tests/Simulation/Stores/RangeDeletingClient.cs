using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Simulation.Stores;

/// <summary>Writes long values to one key, and sometimes deletes its range with all versions.</summary>
internal sealed class RangeDeletingClient(StoreCluster cluster) : TransactionClient(cluster, "erasing client")
{
    public static readonly ByteString Key = ByteString.CopyFromUtf8("j8"),
        End = ByteString.CopyFromUtf8("j9");

    protected override async Task AuditAsync(ulong timestamp) => await ReadAsync(Key, timestamp);

    protected override async Task TransactAsync()
    {
        var start = await TimestampAsync();
        await Task.WhenAll(
            CommitAsync(start, [Put(Key, $"{start}".PadRight(300))]),
            World.Chance(0.3) ? DestroyRangeAsync() : Task.CompletedTask
        );
    }

    private async Task DestroyRangeAsync()
    {
        var caller = new TxnCaller(Cluster, "erasure");
        await caller.PauseAsync(0.3);
        await caller.TryAsync<DeleteRangeResponse>(
            RegionKeys.FromTxnKey(Key),
            _ => new DeleteRangeRequest { StartKey = Key, EndKey = End },
            2
        );
    }
}
