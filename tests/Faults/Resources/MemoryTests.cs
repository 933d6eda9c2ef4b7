using System.Net;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Faults.Resources;

/// <summary>Tests a server whose clients ask for more than fits into its memory.</summary>
[Trait("Tier", "Full")]
public sealed class MemoryTests(ITestOutputHelper print)
{
    private const int Readers = 40;

    private static readonly ByteString[] _keys =
    [
        .. Enumerable.Range(0, 60).Select(i => ByteString.CopyFromUtf8($"key{i:D2}")),
    ];

    [Fact]
    public async Task Large_reads_keep_their_memory_until_they_are_read_and_are_refused_before_the_heap_is_full()
    {
        await using var server = ServerWith("DOTNET_GCHeapHardLimit", "0x60000000");
        await server.StartAsync(0);
        await using var client = await server.ConnectAsync();
        foreach (var key in _keys)
            await client.Raw.PutAsync(key.Memory, new byte[1_000_000]);
        var context = await ContextAsync(server);
        var scan = new RawScanRequest { Context = context, Limit = 100 };

        await LeaveUnaryResponsesUnreadAsync(server, scan);
        await ReadAtOnceAsync(server, async store => await store.RawScanAsync(scan));
        await ReadAtOnceAsync(server, async store =>
            await store.RawBatchGetAsync(new() { Context = context, Keys = { _keys } })
        );
        // The node routes a request without a context itself.
        await ReadAtOnceAsync(server, async store => await store.RawScanAsync(new() { Limit = 100 }));
        await ReadAtOnceAsync(server, async store =>
        {
            using var stream = store.BatchCommands();
            await stream.RequestStream.WriteAsync(
                new() { RequestIds = { 1 }, Requests = { BatchCommandsCases.ToRequest(scan) } }
            );
            Assert.True(await stream.ResponseStream.MoveNext());
            return stream.ResponseStream.Current.Responses[0].RawScan;
        });

        // Clients that don't read their responses keep their memory, but only until they leave. Others are served
        // meanwhile.
        using (var channel = ServerCluster.ChannelTo(server.StoreOf(0)))
        {
            var store = new Tikv.TikvClient(channel);
            await ForAllReadersAsync(async () =>
            {
                var stream = store.BatchCommands();
                await stream.RequestStream.WriteAsync(
                    new() { RequestIds = { 1 }, Requests = { BatchCommandsCases.ToRequest(scan) } }
                );
                await stream.ResponseHeadersAsync;
            });

            Assert.InRange(await ResponseBytesAsync(server), 120_000_000, 192 << 20);
            Assert.NotNull(await client.Raw.GetAsync(_keys[0].Memory));
            Assert.Equal(_keys.Length, await client.Raw.ScanAsync(default, default).CountAsync());
        }

        await Eventually.TrueAsync(async () => await ResponseBytesAsync(server) == 0, "all responses are released");
        await AssertUnharmedAsync(server);
    }

    /// <summary>.NET takes this variable for the limit of a container.</summary>
    [Fact]
    public async Task Node_in_a_small_container_derives_its_limits_and_survives_many_large_writes()
    {
        await using var server = ServerWith("DOTNET_GCTotalPhysicalMemory", "0x30000000");
        await server.StartAsync(0);
        var context = await ContextAsync(server);
        var put = new RawPutRequest
        {
            Context = context,
            Key = _keys[0],
            Value = ByteString.CopyFrom(new byte[7 << 20]),
        };
        using var channel = ServerCluster.ChannelTo(server.StoreOf(0));
        var store = new Tikv.TikvClient(channel);
        var outcomes = await Task.WhenAll(
            Enumerable
                .Range(0, 120)
                .Select(async _ =>
                {
                    try
                    {
                        var error = (await store.RawPutAsync(put)).RegionError;
                        if (error is null)
                            return "written";
                        if (error.ServerIsBusy is null)
                            return $"{error}";
                        return "busy";
                    }
                    catch (RpcException e) when (e.StatusCode == StatusCode.ResourceExhausted)
                    {
                        return "busy";
                    }
                })
        );
        Assert.Equal(["busy", "written"], outcomes.Distinct().Order());
        await Eventually.TrueAsync(
            async () => (await store.RawPutAsync(put)).RegionError is null,
            "the store has caught up"
        );
        Assert.Contains("has a memory budget of 691 MiB: 86 MiB for the block cache", server[0].Output);
        await AssertUnharmedAsync(server);
    }

    /// <summary>
    /// Lets many clients read everything concurrently. Each must get all rows, or be told that the node is busy.
    /// </summary>
    private static async Task ReadAtOnceAsync(ServerCluster server, Func<Tikv.TikvClient, Task<IPairsResponse>> read)
    {
        var rows = await Task.WhenAll(Enumerable.Range(0, Readers).Select(_ => ReadAsync()));
        Assert.All(rows, count => Assert.True(count is null || count == _keys.Length));
        await Eventually.TrueAsync(async () => await ResponseBytesAsync(server) == 0, "all responses are released");
        Assert.Equal(_keys.Length, await ReadAsync());

        async Task<int?> ReadAsync()
        {
            using var channel = ServerCluster.ChannelTo(server.StoreOf(0));
            var response = await read(new Tikv.TikvClient(channel));
            return response.RegionError?.ServerIsBusy is null ? response.Rows.Count : null;
        }
    }

    /// <summary>The call of such a response has ended, but its bytes are still in the web server's buffers.</summary>
    private static async Task LeaveUnaryResponsesUnreadAsync(ServerCluster server, RawScanRequest scan)
    {
        // The client calls the unary RawScan as a stream, so that gRPC doesn't read the response on its own.
        var method = new Method<RawScanRequest, byte[]>(
            MethodType.ServerStreaming,
            "tikvpb.Tikv",
            "RawScan",
            Marshallers.Create(r => r.ToByteArray(), RawScanRequest.Parser.ParseFrom),
            Marshallers.Create<byte[]>(bytes => bytes, bytes => bytes)
        );
        using (var channel = ServerCluster.ChannelTo(server.StoreOf(0)))
        {
            await ForAllReadersAsync(() =>
                channel.CreateCallInvoker().AsyncServerStreamingCall(method, null, default, scan).ResponseHeadersAsync
            );
            Assert.InRange(await ResponseBytesAsync(server), 120_000_000, 192 << 20);
        }

        await Eventually.TrueAsync(async () => await ResponseBytesAsync(server) == 0, "all responses are released");
    }

    /// <summary>Makes the calls concurrently, because each waits for memory before it is refused.</summary>
    private static Task ForAllReadersAsync(Func<Task> call) =>
        Task.WhenAll(Enumerable.Range(0, Readers).Select(_ => call()));

    private static async Task<long> ResponseBytesAsync(ServerCluster server) =>
        long.Parse(
            (await server.GetAsync("/metrics"))
                .Text.Split('\n')
                .Single(line => line.StartsWith("tikv_gateway_response_bytes{"))
                .Split(' ')[1]
        );

    private static async Task AssertUnharmedAsync(ServerCluster server)
    {
        Assert.Equal(HttpStatusCode.OK, (await server.GetAsync("/ready")).Status);
        Assert.DoesNotContain("OutOfMemory", server[0].Output);
        Assert.Equal(0, await server[0].TerminateAsync());
    }

    private ServerCluster ServerWith(string variable, string value) =>
        new(1, print)
        {
            // A split for load would invalidate the context of the requests.
            Settings = "--api v1 --set tikv.region.split-bytes=2047MiB --set tikv.region.split-scan-time=1h",
            HasManagement = true,
            Environment = _ => new Dictionary<string, string> { [variable] = value },
        };

    /// <summary>Returns the context of requests to the first region.</summary>
    private static async Task<Context> ContextAsync(ServerCluster server)
    {
        using var channel = ServerCluster.ChannelTo(server.PdOf(0));
        var pd = new PD.PDClient(channel);
        var header = new RequestHeader
        {
            ClusterId = (await pd.GetMembersAsync(new GetMembersRequest())).Header.ClusterId,
        };
        var found = await pd.GetRegionAsync(new GetRegionRequest { Header = header });
        return new Context
        {
            RegionId = found.Region.Id,
            RegionEpoch = found.Region.RegionEpoch,
            Peer = found.Leader,
        };
    }
}
