using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests.Management;

/// <summary>Reads the heat map of a playground.</summary>
[Trait("Tier", "Full")]
public class HeatMapTests
{
    [Fact]
    public async Task Heat_map_has_all_load_of_a_hot_region_and_names_a_stopped_node()
    {
        await using var playground = await PlaygroundProcess.StartAsync("--ephemeral");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        await client.Admin.Regions.SplitAsync(
            [.. Enumerable.Range(0, 300).Select(i => (TikvBytes)$"key{i:000}")],
            KeyKind.Raw
        );
        var hot = await Eventually.NotNullAsync(
            async () => await client.Admin.Regions.GetByKeyAsync("key123") is { Leader: not null } found ? found : null,
            "a leader"
        );

        // A short burst, half of which is served by a leader that then steps down. After it the region is idle.
        await WriteAsync();
        // A verification waits for all replicas. Otherwise the next leader might still apply these writes, and count
        // them again.
        await client.Admin.Regions.VerifyAsync(hot.Region.Id);
        // PD refuses a transfer to a peer that the leader's last heartbeat has reported as pending.
        await Eventually.TrueAsync(
            async () =>
                (await client.Admin.Regions.CheckAsync()).Problems.All(count =>
                    count.Problem != RegionProblem.PendingPeer
                ),
            "PD knows that all peers have caught up"
        );
        var follower = hot.Region.Peers.First(peer => peer.Id != hot.Leader!.Id);
        await client.Admin.Scheduling.TransferLeaderAsync(hot.Region.Id, follower.StoreId);
        await WriteAsync();

        var written = 0.0;
        await Eventually.TrueAsync(
            async () => (written = TotalOf(await MapAsync(HeatMetric.WrittenKeys), hot.Region)) > 199.9,
            () => $"the heat map has 200 writes, but it has {written}"
        );
        Assert.Equal(200, written, tolerance: 0.1);
        var sizes = await MapAsync(HeatMetric.StoredBytes);
        Assert.InRange(sizes.Keys.Count - 1, 190, 200);
        Assert.True(TotalOf(sizes, hot.Region) > 0);
        Assert.Empty(sizes.MissingNodes);

        using var channel = GrpcChannel.ForAddress($"http://{playground.Endpoint}");
        var backwards = new HeatMapRequest
        {
            StartKey = ByteString.CopyFromUtf8("b"),
            EndKey = ByteString.CopyFromUtf8("a"),
        };
        var refusal = await Assert.ThrowsAsync<RpcException>(() =>
            new Administration.AdministrationClient(channel).GetHeatMapAsync(backwards).ResponseAsync
        );
        Assert.Equal(StatusCode.InvalidArgument, refusal.StatusCode);

        await playground.TypeAsync("stop 2");
        await Eventually.TrueAsync(
            async () =>
                (await MapAsync(HeatMetric.StoredBytes)).MissingNodes.SequenceEqual([
                    $"127.0.0.1:{2552 + playground.PortOffset}",
                ]),
            "the heat map names the stopped node"
        );

        Task WriteAsync() =>
            Task.WhenAll(Enumerable.Range(0, 100).Select(i => client.Raw.PutAsync($"key123-{i}", "value")));

        Task<HeatMap> MapAsync(HeatMetric metric) =>
            client.Admin.Monitoring.GetHeatMapAsync(new HeatMapRequest { Metric = metric });
    }

    /// <summary>
    /// Returns the sum over time of the row that has exactly a region's range; 0 if there is no such row.
    /// </summary>
    private static double TotalOf(HeatMap map, Protocol.Metapb.Region region)
    {
        var row = map.Keys.IndexOf(region.StartKey);
        var times = map.TimesMillis;
        return row < 0 || map.Keys[row + 1] != region.EndKey
            ? 0
            : Enumerable
                .Range(0, times.Count - 1)
                .Sum(column =>
                    map.Values[row * (times.Count - 1) + column] * (times[column + 1] - times[column]) / 1000.0
                );
    }
}
