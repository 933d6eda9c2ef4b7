using System.Buffers.Binary;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TikvRpc = TiKvActors.Protocol.Tikvpb.Tikv;

namespace TiKvActors.Hosting.Tests.Services;

public sealed class UnaryAdmissionTests
{
    /// <summary>More than the window of a stream, so the client is still sending when it is refused.</summary>
    private const int LargeBytes = 3 << 20;

    [Fact]
    public async Task Large_call_is_busy_until_the_earlier_one_is_answered_while_small_ones_pass()
    {
        using var turns = new LargeMessageLimiter(LargeBytes, new VirtualTime());
        var store = new SlowStore();
        await using var server = await GrpcServer.StartAsync(
            new GrpcSettings("127.0.0.1", 0) { LargeCalls = turns },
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
    [InlineData("shop", true)]
    [InlineData("stranger", false)]
    public async Task Large_call_takes_a_turn_only_if_its_caller_has_a_grant(string user, bool takesTurn)
    {
        using var turns = new LargeMessageLimiter(LargeBytes, new VirtualTime());
        await using var access = new NodeAccessControl(
            () => throw new InvalidOperationException("the test has no actor system"),
            directory: "",
            hasTls: true,
            TimeSpan.FromHours(1)
        );
        var grant = new Grant { User = "shop", Privilege = Grant.Types.Privilege.Write };
        access.Learn(new AccessPolicy { IsEnabled = true, Grants = { grant } });
        var header = new byte[LargeMessageLimiter.HeaderBytes];
        BinaryPrimitives.WriteInt32BigEndian(header.AsSpan(1), LargeBytes);
        var call = new DefaultHttpContext();
        call.Request.Path = "/tikvpb.Tikv/RawPut";
        call.Request.Body = new MemoryStream(header);
        call.Features.Set(new Caller(CallerKind.User, user));
        call.Features.Set<IHttpResponseTrailersFeature>(new ResponseTrailers());
        bool? isTurnTaken = null;

        await new UnaryAdmission([TikvRpc.Descriptor], turns, access).ServeAsync(call, ServeAsync);

        Assert.Equal(takesTurn, isTurnTaken);

        Task ServeAsync(HttpContext context)
        {
            isTurnTaken = !turns.TryTakeTurn(LargeBytes, out _);
            return Task.CompletedTask;
        }
    }

    private sealed class ResponseTrailers : IHttpResponseTrailersFeature
    {
        public IHeaderDictionary Trailers { get; set; } = new HeaderDictionary();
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
