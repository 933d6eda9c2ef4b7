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

        // Three quarters of a share of 36 MiB, at 64 KiB each.
        Assert.Equal(432, Enumerable.Range(0, 1_000).Count(_ => port.TryConnect("shop")));
        Assert.True(port.TryConnect("blog"));
        Assert.True(await port.Open("shop", PutFrame(1)).ReceiveAsync(takesTurn: true, default));
    }

    [Fact]
    public async Task Certificates_without_grants_share_few_connections()
    {
        await using var port = new TestPort();

        Assert.Equal(72, Enumerable.Range(0, 1_000).Count(i => port.TryConnect($"stranger{i}")));
    }

    [Fact]
    public async Task Unknown_fields_are_discarded_and_unknown_commands_are_answered()
    {
        await using var port = new TestPort();
        using var unary = port.Open("shop", WireBytes.Frame(WireBytes.Field(1, WireBytes.CollidingFields())));
        using var stream = port.Open("shop", WireBytes.Frame(WireBytes.Batch(WireBytes.Field(37, []), 1)));

        Assert.Equal(new RawPutRequest { Context = new() }, await ReadPutAsync(unary));
        var part = await new BatchReader(stream, _ => null).ReadAsync(default);
        Assert.Equal(UnsupportedCommands.Respond(37), Assert.Single(part!.Refusals!.Responses));
    }

    [Theory]
    [InlineData(100_000, 256 << 10)]
    [InlineData(int.MaxValue, 4 << 20)]
    public async Task Unfinished_call_pays_for_what_has_arrived_until_it_times_out(int sent, int paid)
    {
        await using var port = new TestPort();
        var body = new Pipe(new PipeOptions(pauseWriterThreshold: 0));
        await body.Writer.WriteAsync(PutFrame(LargeBytes).Take(sent).ToArray());
        using var reader = port.Open("shop", body.Reader);

        var reading = ReadPutAsync(reader);
        Assert.Equal(paid, reader.Account.Budget.Requests.Bytes);
        port.Time.RunFor(TimeSpan.FromSeconds(31));

        await Assert.ThrowsAsync<RefusalException>(() => reading);
        Assert.Equal(0, reader.Account.Budget.Requests.Bytes);
    }

    [Fact]
    public async Task Compressed_call_takes_a_turn_for_its_content_and_leaves_no_debt_if_refused()
    {
        await using var port = new TestPort();
        var frame = WireBytes.GzipFrame(WireBytes.Field(3, new byte[7 << 20]));
        await ReadPutAsync(port.Open("shop", frame));

        for (var i = 0; i < 200; i++)
            Assert.Contains("too many large requests", ReadPutAsync(port.Open("shop", frame)).Exception?.Message);
    }

    [Theory]
    [InlineData("shop")]
    [InlineData("admin")]
    public async Task Long_requests_leave_memory_to_short_ones(string user)
    {
        await using var port = new TestPort();
        using var reader = port.Open(user, PutFrame(1));

        Assert.InRange(Enumerable.Range(0, 100).Count(_ => reader.Account.TryTake(1 << 20)), 31, 42);
        Assert.True(reader.Account.TryTake(10_000));
    }

    [Fact]
    public async Task Open_stream_moves_to_the_budget_of_its_current_grants()
    {
        await using var port = new TestPort();
        using var reader = port.Open("admin", PutFrame(1));
        var trusted = reader.Account.Budget;
        Assert.True(reader.Account.TryTake(100));

        port.RevokeAllGrants();

        Assert.True(await reader.ReceiveAsync(takesTurn: true, default));
        Assert.Equal(0, trusted.Requests.Bytes);
        Assert.Equal(100, reader.Account.Budget.Requests.Bytes);
    }

    private static byte[] PutFrame(int valueBytes) => WireBytes.Frame(WireBytes.Field(3, new byte[valueBytes]));

    private static Task<IMessage> ReadPutAsync(RequestReader reader) =>
        reader.ReadSingleAsync(ProtobufMeter.Of(RawPutRequest.Descriptor), takesTurns: true, default).AsTask();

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
