using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;
using KeyRange = TiKvActors.Protocol.Kvrpcpb.KeyRange;

namespace TiKvActors.Actors.Tests.Engines;

/// <summary>Tests a region whose only replica has damaged blocks in its SST files.</summary>
[Trait("Tier", "Full")]
public sealed class DamagedSstTests
{
    private const int Rows = 400;
    private const ulong StartTs = 20;

    [Fact]
    public async Task Every_kind_of_request_gets_a_region_error_and_the_other_keys_are_still_served()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await FillAndDamageAsync(cluster);
        var leader = await cluster.LeaderOfAsync("a");

        var raw = TestClient.Key(Name(Rows / 2));
        var txn = TxnKey(Rows / 2);
        var range = new KeyRange { StartKey = TestClient.Key(Name(0)), EndKey = TestClient.Key(Name(Rows)) };
        IRegionRequest[] requests =
        [
            new RawGetRequest { Key = raw },
            new RawGetKeyTTLRequest { Key = raw },
            new RawBatchGetRequest { Keys = { range.StartKey, raw } },
            new RawScanRequest
            {
                StartKey = range.StartKey,
                EndKey = range.EndKey,
                Limit = Rows,
            },
            new RawScanRequest
            {
                StartKey = range.EndKey,
                EndKey = range.StartKey,
                Limit = Rows,
                Reverse = true,
            },
            new RawBatchScanRequest { Ranges = { range }, EachLimit = Rows },
            new RawChecksumRequest { Ranges = { range } },
            new RawCASRequest { Key = raw, PreviousNotExist = true },
            new GetRequest { Key = txn, Version = StartTs },
            new BatchGetRequest { Keys = { txn }, Version = StartTs },
            new ScanRequest
            {
                StartKey = TxnKey(0),
                EndKey = TxnKey(Rows),
                Version = StartTs,
                Limit = Rows,
            },
            new ScanLockRequest
            {
                StartKey = TxnKey(0),
                EndKey = TxnKey(Rows),
                MaxVersion = StartTs,
                Limit = Rows,
            },
            new MvccGetByKeyRequest { Key = txn },
            new PrewriteRequest
            {
                Mutations =
                {
                    new Mutation { Key = txn, Value = txn },
                },
                PrimaryLock = txn,
                StartVersion = StartTs,
            },
            new PessimisticLockRequest
            {
                Mutations =
                {
                    new Mutation { Op = Op.PessimisticLock, Key = txn },
                },
                PrimaryLock = txn,
                StartVersion = StartTs,
                ForUpdateTs = StartTs,
            },
            new CommitRequest
            {
                Keys = { txn },
                StartVersion = StartTs,
                CommitVersion = StartTs + 1,
            },
            new BatchRollbackRequest { Keys = { txn }, StartVersion = StartTs },
            new CheckTxnStatusRequest
            {
                PrimaryKey = txn,
                LockTs = StartTs,
                CurrentTs = StartTs + 1,
            },
            new CheckSecondaryLocksRequest { Keys = { txn }, StartVersion = StartTs },
            new TxnHeartBeatRequest { PrimaryLock = txn, StartVersion = StartTs },
            new ResolveLockRequest { StartVersion = StartTs },
        ];
        foreach (var request in requests)
        {
            var response = await cluster.Client.AskLeaderAsync(leader, request);
            Assert.True(
                response.RegionError is { NotLeader: not null } error
                    && error.Message.Contains("Corruption", StringComparison.Ordinal),
                $"{request.Descriptor.Name}: {response}"
            );
        }

        Assert.NotNull(await cluster.Client.GetAsync(Name(Rows - 1)));
        await cluster.Client.PutAsync(Name(Rows / 2), "new");
        Assert.Equal("new", await cluster.Client.GetAsync(Name(Rows / 2)));
        var node = cluster.Node(1);
        await Eventually.TrueAsync(
            () => node.Log.Of("TKA150").Count == 1 && node.Log.Of("TKA250").Count == 1,
            () =>
                "the store and the replica are each logged once as damaged:\n"
                + $"{string.Join('\n', node.Log.Of("TKA150", "TKA250"))}"
        );
        Assert.Empty(node.Log.Of("TKA205"));

        // The node reopens its engines when one of its parts stops, and the data engine then reports the damage again.
        node.System.ActorSelection("/user/tikv/disk").Tell(PoisonPill.Instance);
        await Eventually.TrueAsync(() => node.Log.Of("TKA103").Count > 0, "the engines are closed");
        await cluster.Client.PutAsync(Name(Rows / 2), "newer");
        Assert.Single(node.Log.Of("TKA150"));
    }

    private static async Task FillAndDamageAsync(TestCluster cluster)
    {
        var node = cluster.Node(1);
        var random = new Random(1);
        using (var batch = node.Tikv.Engines!.Data.NewBatch())
        {
            for (var i = 0; i < Rows; i++)
            {
                // Random bytes keep their size when they are compressed.
                var bytes = new byte[1000];
                random.NextBytes(bytes);
                var value = ByteString.CopyFrom(bytes, 0, 250);
                var held = new LockRecord
                {
                    Kind = LockKind.Put,
                    Primary = TxnKey(i),
                    StartTs = 2 * StartTs,
                    ShortValue = value,
                };
                batch.Put(ColumnFamily.Lock, RegionKeys.FromTxnKey(TxnKey(i)).Span, held.Encode());
                batch.Put(
                    ColumnFamily.Default,
                    TestClient.RegionKey(Name(i)).Span,
                    RawValue.Encode(APIVersion.V2, bytes, 0)
                );
            }

            node.Tikv.Engines.Data.Write(batch);
        }

        // Otherwise RocksDB may compact the files just after the start. It would find the damage first, and the node
        // would reopen the engines in the middle of the requests.
        Assert.True(
            node.Tikv.Engines.Data.Space.Compact(ByteString.Empty, ByteString.Empty, long.MaxValue, mustStop: () =>
                false
            )
        );

        // RocksDB writes its log to SST files when it is opened.
        await node.StopAsync();
        node.Start();
        await node.Tikv.Started;
        await node.StopAsync();
        foreach (var family in new[] { "default", "lock" })
            Assert.NotEqual(0, SstFiles.Rot(Path.Combine(node.DataDirectory, "data"), family, seed: 1));
        node.Start();
    }

    private static string Name(int number) => $"k{number:0000}";

    private static ByteString TxnKey(int number) => ByteString.CopyFromUtf8($"x\0\0\0{Name(number)}");
}
