using System.IO.Pipelines;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Protocol.Tikvpb;
using TikvRpc = TiKvActors.Protocol.Tikvpb.Tikv;

namespace TiKvActors.Hosting.Tests.Services;

public sealed class PortAdmissionTests
{
    /// <summary>More than the window of a stream, so the client is still sending when it is refused.</summary>
    private const int LargeBytes = 3 << 20;

    [Fact]
    public async Task Large_call_is_busy_until_the_earlier_one_is_answered_while_small_ones_pass()
    {
        using var admission = new PortAdmission(long.MaxValue, LargeBytes, access: null, new VirtualTime());
        var store = new SlowStore();
        await using var server = await GrpcServer.StartAsync(
            new GrpcSettings("127.0.0.1", 0) { Admission = admission },
            [new GrpcService(TikvRpc.Descriptor, binder => TikvRpc.BindService(binder, store))],
            _ => Task.FromResult(true),
            endpoints: null,
            (_, _) => { },
            "host",
            "port"
        );
        using var channel = ServerCluster.ChannelTo($"127.0.0.1:{server.Port}");
        var client = new TikvRpc.TikvClient(channel);

        var first = PutAsync(LargeBytes);
        await Task.WhenAny(first, store.Received.Task);
        // Together these exceed the window of the connection.
        for (var i = 0; i < 20; i++)
            Assert.NotNull((await PutAsync(LargeBytes)).RegionError?.ServerIsBusy);
        Assert.Null((await PutAsync(100)).RegionError);

        store.MayAnswer.SetResult();
        Assert.Null((await first).RegionError);
        Assert.Null((await PutAsync(LargeBytes)).RegionError);

        async Task<RawPutResponse> PutAsync(int bytes) =>
            await client.RawPutAsync(
                new() { Value = ByteString.CopyFrom(new byte[bytes]) },
                deadline: DateTime.UtcNow.AddMinutes(1)
            );
    }

    [Theory]
    [InlineData(1)]
    [InlineData(200_000)]
    [InlineData(LargeBytes)]
    public async Task Tenant_whose_messages_never_arrive_delays_no_other(int length)
    {
        await using var port = new TestPort();
        var meter = ProtobufMeter.Of(RawPutRequest.Descriptor);
        var header = WireBytes.Frame(new byte[length]).AsMemory(0, 5);
        for (var i = 0; i < 200; i++)
        {
            _ = (await StallAsync()).ReadSingleAsync(meter, takesTurns: true, default).AsTask();
            _ = (await StallAsync()).ReceiveAsync(takesTurn: true, default).AsTask();
            port.Time.RunFor(TimeSpan.FromMilliseconds(100));
        }

        var put = WireBytes.Frame(
            new RawPutRequest { Value = ByteString.CopyFrom(new byte[LargeBytes]) }.ToByteArray()
        );
        Assert.True(
            port.Open("blog", put).ReadSingleAsync(meter, takesTurns: true, default).AsTask().IsCompletedSuccessfully
        );
        Assert.True(port.Open("blog", put).ReceiveAsync(takesTurn: true, default).AsTask().IsCompletedSuccessfully);

        async Task<RequestReader> StallAsync()
        {
            var body = new Pipe();
            await body.Writer.WriteAsync(header);
            return port.Open("shop", body.Reader);
        }
    }

    [Fact]
    public async Task Compressed_message_cannot_understate_its_length()
    {
        await using var port = new TestPort();
        var frame = WireBytes.GzipFrame(new byte[(1 << 20) + 1]);
        frame[^2] = 0;
        using var reader = port.Open("shop", frame);

        var error = await Assert.ThrowsAsync<RpcException>(async () =>
            await reader.ReceiveAsync(takesTurn: true, default)
        );

        Assert.Contains("longer than its gzip trailer", error.Status.Detail);
    }

    [Fact]
    public async Task Request_that_never_fits_fails_alone_and_is_not_busy()
    {
        await using var port = new TestPort();
        var huge = new RawBatchDeleteRequest { Keys = { Enumerable.Repeat(ByteString.Empty, 200_000) } };
        IMessage[] requests = [new RawGetRequest(), huge, new RawGetRequest()];
        var batch = new BatchCommandsRequest
        {
            Requests = { requests.Select(BatchCommandsCases.ToRequest) },
            RequestIds = { 1, 2, 3 },
        };
        using var reader = port.Open("shop", WireBytes.Frame(batch.ToByteArray()));

        var part = await new BatchReader(reader, _ => null).ReadAsync(default);

        Assert.Equal([1ul, 3ul], part!.Admitted.RequestIds);
        var refusal = Assert.Single(part.Refusals!.Responses).RawBatchDelete;
        Assert.Null(refusal.RegionError);
        Assert.Contains("the limit of 8388608 bytes", refusal.Error);
    }

    [Fact]
    public void Raw_batch_get_that_never_fits_gets_a_region_error_that_clients_do_not_retry()
    {
        var response = new Refusal(StatusCode.InvalidArgument, "the limit").ToResponse(RawBatchGetRequest.Parser);

        Assert.NotNull(response.RegionError?.RaftEntryTooLarge);
    }

    [Fact]
    public async Task Tenant_with_too_many_connections_leaves_some_to_others()
    {
        await using var port = new TestPort();

        // Three quarters of 48 MiB, at 64 KiB each.
        Assert.Equal(576, Enumerable.Range(0, 1_000).Count(_ => port.TryConnect("shop")));
        Assert.True(port.TryConnect("blog"));
    }

    private sealed class SlowStore : TikvRpc.TikvBase
    {
        public TaskCompletionSource Received { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource MayAnswer { get; } = new();

        public override async Task<RawPutResponse> RawPut(RawPutRequest request, ServerCallContext context)
        {
            Received.TrySetResult();
            if (request.Value.Length == LargeBytes)
                await MayAnswer.Task;
            return new RawPutResponse();
        }
    }
}
