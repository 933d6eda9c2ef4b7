using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Gateway;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests;

/// <summary>Tests reads of 40 MiB on a node that gives a response 24 MiB.</summary>
[Trait("Tier", "Full")]
public sealed class LargeResponseTests
{
    private static readonly string[] _keys = [.. Enumerable.Range(10, 40).Select(i => $"k{i}")];

    [Fact]
    public async Task Large_reads_wait_for_memory_or_are_split_or_get_a_final_error()
    {
        await using var cluster = await TikvTestCluster.StartAsync(
            new TikvTestClusterOptions
            {
                ConfigureNode = node => node.Settings = "tikv.gateway.max-responses-size = 40 MiB",
            }
        );
        var client = cluster.Client;
        var value = new byte[1 << 20];
        foreach (var key in _keys)
        {
            await client.Raw.PutAsync(key, value);
            await using var writer = await client.Transactions.BeginAsync();
            await writer.PutAsync(key, value);
            await writer.CommitAsync();
        }

        // The client splits what doesn't fit.
        await using var transaction = await client.Transactions.BeginAsync(
            new TransactionOptions { Pessimistic = true }
        );
        foreach (var reader in new IKeyReader[] { client.Raw, transaction })
        {
            Assert.Equal(40, (await reader.BatchGetAsync(_keys)).Count(found => found?.Length == value.Length));
            Assert.Equal(40, await reader.ScanAsync("k", "l").CountAsync());
        }

        await transaction.LockAsync([.. _keys]);

        // These callers never retry, and only one of their responses fits at a time.
        var system = cluster.Nodes[0].System;
        var reads = Enumerable.Range(0, 4).SelectMany(_ => ReadAll(20));
        Assert.All(await Task.WhenAll(reads), response =>
            Assert.Equal(
                _keys[..20].Select(RequestKey),
                response.Rows.Where(row => row.Error is null).Select(row => row.Key)
            )
        );
        Assert.All(await Task.WhenAll(ReadAll(40)), response => Assert.NotNull(response.RegionError.RaftEntryTooLarge));
        await Eventually.TrueAsync(() => Tikv.Get(system).ResponseMemory.Bytes == 0, "all memory is released");
        await AssertPartsIgnoreForgedKeyspaceAsync(system);

        Task<IPairsResponse>[] ReadAll(int rows) =>
            [
                AskAsync(
                    new RawScanRequest
                    {
                        StartKey = RequestKey("k"),
                        EndKey = RequestKey("l"),
                        Limit = (uint)rows,
                    }
                ),
                AskAsync(new RawBatchGetRequest { Keys = { _keys[..rows].Select(RequestKey) } }),
            ];

        Task<IPairsResponse> AskAsync(IRegionRequest request)
        {
            request.Context = new Context { ApiVersion = APIVersion.V2, MaxResponseBytes = int.MaxValue };
            return system.ActorSelection("/user/tikv/kv").Ask<IPairsResponse>(request, TestApplication.Timeout);
        }
    }

    /// <summary>A routed get names a keyspace whose share is used up, and must not count against that share.</summary>
    private static async Task AssertPartsIgnoreForgedKeyspaceAsync(ActorSystem system)
    {
        const uint Forged = 7;
        var quota = Tikv.Get(system).ResponseMemory;
        using var other = quota.OpenAccount();
        Assert.True(other.Open(Forged, canWait: false)!.TryGrow(12 << 20));
        Assert.True(other.Open(Forged, canWait: false)!.TryGrow(12 << 20));
        using var own = quota.OpenAccount("shop");
        var context = new Context
        {
            ApiVersion = APIVersion.V2,
            KeyspaceId = Forged,
            MaxResponseBytes = int.MaxValue,
        };
        var get = new MemoryTrackedRequest(new RawGetRequest { Context = context, Key = RequestKey(_keys[0]) }, own);

        var response = await system.ActorSelection("/user/tikv/kv").Ask<RawGetResponse>(get, TestApplication.Timeout);

        Assert.Equal(1 << 20, response.Value.Length);
    }

    private static ByteString RequestKey(string key) => ByteString.CopyFromUtf8($"r\0\0\0{key}");
}
