using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;

namespace TiKvActors.Hosting.Tests.Watches;

/// <summary>Calls a store's gRPC service for changes without the client.</summary>
[Collection<SharedPlayground>]
public sealed class ChangeDataTests(SharedPlayground cluster) : RowTestBase
{
    [Fact]
    public async Task Store_serves_a_client_that_knows_only_the_fields_of_TiKV()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await client.Admin.Regions.SplitAsync(["a", "z"], KeyKind.Transactional);
        await CommitAsync(client, ("k", "v"));
        var start = Protocol.Keys.RegionKeys.FromTxnKey(await KeyInAsync(client, name, "a"));
        var events = await Eventually.NotNullAsync(() => SubscribeAsync(client, start), "the leader serves the region");

        Assert.Equal(
            ["Committed v", "Initialized "],
            events.SelectMany(e => e.Entries?.Entries_ ?? []).Select(r => $"{r.Type} {r.Value.ToStringUtf8()}")
        );
        Assert.Equal(
            ["duplicateRequest", "epochNotMatch", "regionNotFound"],
            events.Where(e => e.Error is not null).Select(e => $"{e.Error}".Split('"')[1])
        );
    }

    /// <summary>Subscribes to a region, sends three wrong requests, and waits for all answers.</summary>
    /// <returns>Null if PD has moved the leader or a replica meanwhile, as it often does after a split.</returns>
    private static async Task<List<Event>?> SubscribeAsync(TikvClient client, Google.Protobuf.ByteString start)
    {
        var regions = await client.Admin.Regions.ListAsync();
        if (regions.FirstOrDefault(r => r.Region.StartKey == start) is not { Leader: not null } found)
            return null;
        var region = found.Region;
        var leader = found.Leader!;
        using var channel = GrpcChannel.ForAddress(
            $"http://{(await client.Admin.Stores.ListAsync()).Single(s => s.Id == leader.StoreId).Address}"
        );
        using var call = new ChangeData.ChangeDataClient(channel).EventFeedV2(
            new Metadata { { "features", "stream-multiplexing" } },
            DateTime.UtcNow.AddMinutes(1)
        );
        var request = new ChangeDataRequest
        {
            Header = new() { TicdcVersion = "8.5.0" },
            RegionId = region.Id,
            RegionEpoch = region.RegionEpoch,
        };
        request.CheckpointTs = region.GcSafePoint;

        foreach (
            var sent in new[]
            {
                request,
                request,
                new(request) { RequestId = 1, RegionEpoch = new() },
                new() { RegionId = 1 << 30 },
            }
        )
            await call.RequestStream.WriteAsync(sent);
        var events = new List<Event>();
        var isResolved = false;
        while ((!isResolved || events.Count(e => e.Error is not null) < 3) && await call.ResponseStream.MoveNext())
        {
            events.AddRange(call.ResponseStream.Current.Events);
            if (events.Exists(e => e.RegionId == region.Id && e.Error is { } error && HasMoved(e.RequestId, error)))
                return null;
            isResolved |= call.ResponseStream.Current.ResolvedTs?.Regions.Single() == region.Id;
        }

        return events;

        static bool HasMoved(ulong requestId, Error error) =>
            error.DuplicateRequest is null && (requestId == 0 || error.EpochNotMatch is null);
    }
}
