using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Hosting;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Conformance;

/// <summary>
/// Tests a node whose store doesn't serve and whose PD never answers. Clients without a deadline must get an error.
/// </summary>
public sealed class SilenceTests(SilenceTests.Node node) : IClassFixture<SilenceTests.Node>
{
    [Theory]
    [InlineData("tikvpb.Tikv/RawGet")]
    [InlineData("tikvpb.Tikv/BatchCommands")]
    [InlineData("pdpb.PD/Tso")]
    public async Task Calls_fail_as_unavailable_when_the_store_and_PD_do_not_respond(string method)
    {
        IMessage message = method == "pdpb.PD/Tso" ? new TsoRequest { Count = 1 } : new RawGetRequest();
        // The client sends one message, keeps the stream open and waits.
        using var body = new OpenContent(Http2Client.Frame(message));
        using var client = new Http2Client(node.Port);
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        var request = Http2Client.Request("", body);
        request.RequestUri = new Uri($"/{method}", UriKind.Relative);
        if (method == "tikvpb.Tikv/RawGet")
            body.End();
        using var response = await client.SendAsync(request, timeout.Token);
        Assert.Equal((int)StatusCode.Unavailable, Http2Client.StatusOf(response).Status);
    }

    /// <summary>
    /// The protobuf package's own parser trusts this length, and would allocate as much memory as later bytes claim.
    /// </summary>
    [Fact]
    public async Task A_hostile_length_in_a_nested_message_is_refused()
    {
        byte[] request = [0x0A, 0xFB, 0xFF, 0xFF, 0xFF, 0x07, 0x12, 0xFF, 0xFF, 0xFF, 0x7F, 0x00];
        using var client = new Http2Client(node.Port);
        var call = Http2Client.Request("", new ByteArrayContent(Http2Client.Frame(0, (uint)request.Length, request)));
        call.RequestUri = new Uri("/tikvpb.Tikv/RawGet", UriKind.Relative);
        using var response = await client.SendAsync(call);
        await response.Content.ReadAsByteArrayAsync();
        var (status, message) = Http2Client.StatusOf(response);
        Assert.Equal((int)StatusCode.Internal, status);
        Assert.StartsWith("a message cannot be parsed", message, StringComparison.Ordinal);
    }

    public sealed class Node : IAsyncLifetime
    {
        private TikvNode? _host;
        private GrpcServer? _server;

        public int Port => _server!.Port;

        public async ValueTask InitializeAsync()
        {
            // The node's only contact is an address where no node listens.
            _host = await TikvNode.StartAsync(
                new NodeOptions
                {
                    Roles = [TikvRoles.Client],
                    Port = 0,
                    Join = ["127.0.0.1:1"],
                }.ToConfig()
            );
            var actors = new ActorBridge(() => _host.System);
            _server = await GrpcServer.StartAsync(
                new GrpcSettings("127.0.0.1", 0),
                [
                    new GrpcService(Tikv.Descriptor, binder =>
                        Tikv.BindService(
                            binder,
                            new KvService(
                                actors,
                                new StoreCallLimits(0, new LeaderRedirectTracker(TimeProvider.System))
                            )
                        )
                    ),
                    new GrpcService(PD.Descriptor, binder =>
                        PD.BindService(binder, new PdService(actors, new PdMembers(actors)))
                    ),
                ],
                _ => Task.FromResult(true),
                endpoints: null,
                (_, _) => { },
                "test.host",
                "test.port"
            );
        }

        public async ValueTask DisposeAsync()
        {
            if (_server is not null)
                await _server.DisposeAsync();
            if (_host is not null)
                await _host.DisposeAsync();
        }
    }
}
