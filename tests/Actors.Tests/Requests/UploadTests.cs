using System.Buffers;
using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Requests;

/// <summary>Imports by SST files, with invalid rows, absent replicas and damaged files.</summary>
[Trait("Tier", "Full")]
public sealed class UploadTests
{
    private const ulong ImportId = 5;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Absent_follower_gets_the_files_later_or_a_snapshot_if_they_are_damaged(bool isDamaged)
    {
        await using var cluster = await StartClosedAsync(3);
        await cluster.Node(3).StopAsync();
        Assert.Equal(new(), await UploadAsync(cluster, "a", "b"));
        await OpenAsync(cluster);
        if (isDamaged)
            Damage(cluster.Node(1));

        cluster.Node(3).Start();

        await cluster.AllReplicasAreEqualAsync();
        await Eventually.TrueAsync(
            () => cluster.Node(3).Tikv.Counters.SnapshotsInstalled.Value == (isDamaged ? 1 : 0),
            "it has installed a snapshot only if that was necessary"
        );
        Assert.Equal("b", await cluster.Client.GetAsync("b"));
    }

    [Fact]
    public async Task Replica_whose_file_is_damaged_before_the_ingestion_is_replaced()
    {
        await using var cluster = await StartClosedAsync(3);
        var node = cluster.Node(3);
        node.Tikv.FailPoints.Set(FailPoints.SnapshotStaged, () =>
        {
            node.Tikv.FailPoints.Clear(FailPoints.SnapshotStaged);
            Damage(node);
        });

        Assert.Equal(new(), await UploadAsync(cluster, "a", "b"));
        await OpenAsync(cluster);

        await Eventually.TrueAsync(() => node.Log.Of("TKA250").Count == 1, "the replica is reported as damaged");
        await Eventually.TrueAsync(() => node.Tikv.Counters.SnapshotsInstalled.Value > 0, "a new replica has its rows");
        await cluster.AllReplicasAreEqualAsync();
        Assert.Empty(node.Tikv.Engines!.Data.Staging.List());
    }

    [Fact]
    public async Task Upload_whose_keys_are_out_of_order_leaves_nothing()
    {
        await using var cluster = await StartClosedAsync(1);
        Assert.Contains("is not above", (await UploadAsync(cluster, "b", "a")).Error, StringComparison.Ordinal);
        await OpenAsync(cluster);
        Assert.Null(await cluster.Client.GetAsync("b"));
        await Eventually.TrueAsync(
            () => cluster.Node(1).Tikv.Engines!.Data.Staging.List().Count == 0,
            "the files are deleted"
        );
    }

    private static async Task<TestCluster> StartClosedAsync(int nodes)
    {
        var cluster = await TestCluster.StartAsync(nodes);
        await cluster.MoveLeadershipAsync("a", cluster.Node(1));
        await FenceAsync(cluster, Fence.Types.Change.Close);
        await cluster.AllReplicasAreEqualAsync();
        return cluster;
    }

    private static Task OpenAsync(TestCluster cluster) => FenceAsync(cluster, Fence.Types.Change.Open);

    private static async Task FenceAsync(TestCluster cluster, Fence.Types.Change change)
    {
        var request = new FenceRegionRequest
        {
            Kind = KeyKind.Raw,
            Fence = new Fence { ImportId = ImportId, Change = change },
        };
        Assert.Equal(
            new FenceRegionResponse(),
            await cluster.Client.AskLeaderAsync(await cluster.LeaderOfAsync("a"), request)
        );
    }

    /// <summary>Uploads one key in each part, with itself as its value. Returns the last response.</summary>
    private static async Task<ImportRowsResponse> UploadAsync(TestCluster cluster, params string[] keys)
    {
        var leader = await cluster.LeaderOfAsync("a");
        var response = new ImportRowsResponse();
        foreach (var (number, key) in keys.Index())
        {
            var row = PackedRow.Write(
                new ArrayBufferWriter<byte>(),
                TestClient.Key(key).Span,
                ByteString.CopyFromUtf8(key).Span,
                validUntil: 0
            );
            var request = new ImportRowsRequest
            {
                Space = new RowSpace { Kind = KeyKind.Raw },
                ImportId = ImportId,
                CommitTs = ImportId + 1,
                Rows = ByteString.CopyFrom(row.Bytes),
                Upload = new UploadPart
                {
                    UploadId = 1,
                    Number = (uint)number,
                    IsLast = number == keys.Length - 1,
                },
            };
            response = (ImportRowsResponse)await cluster.Client.AskLeaderAsync(leader, request);
        }

        return response;
    }

    /// <summary>Replaces the node's staged file. The engine may have a hard link to it, which stays intact.</summary>
    private static void Damage(TestNode node)
    {
        var file = Directory
            .GetFiles(Path.Combine(node.DataDirectory, "staging"), "*.sst", SearchOption.AllDirectories)
            .Single();
        var bytes = File.ReadAllBytes(file);
        bytes[0] ^= 1;
        File.Delete(file);
        File.WriteAllBytes(file, bytes);
    }
}
