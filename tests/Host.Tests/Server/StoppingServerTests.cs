using Grpc.Core;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Host.Tests.Server;

[Trait("Tier", "Full")]
public sealed class StoppingServerTests(ITestOutputHelper print)
{
    /// <summary>A node that is told to leave stops its actor system before it closes its ports.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Calls_that_begin_while_a_node_stops_are_not_logged_as_errors(bool leaves)
    {
        await using var server = new ServerCluster(1, print) { Settings = "--api v1", HasManagement = true };
        await server.Launch(0, "--set tikv.management.allow-changes=on").ReadyAsync();
        using var storeChannel = ServerCluster.ChannelTo(server.StoreOf(0));
        using var pdChannel = ServerCluster.ChannelTo(server.PdOf(0));
        var store = new Tikv.TikvClient(storeChannel);
        var pd = new PD.PDClient(pdChannel);
        var batch = new BatchCommandsRequest
        {
            RequestIds = { 1 },
            Requests = { BatchCommandsCases.ToRequest(new RawGetRequest()) },
        };
        Func<CallOptions, Task>[] calls =
        [
            options => ExchangeAsync(store.BatchCommands(options), batch),
            options => ExchangeAsync(pd.Tso(options), new TsoRequest { Count = 1 }),
            options => store.RawGetAsync(new RawGetRequest(), options).ResponseAsync,
            options => pd.GetMembersAsync(new GetMembersRequest(), options).ResponseAsync,
        ];
        var calling = Task.WhenAll(calls.Concat(calls).Select(call => RepeatAsync(server[0], call)));
        using var http = new HttpClient();
        await (
            leaves
                ? http.DeleteAsync($"http://{server.ManagementOf(0)}/cluster/members/{server.AddressOf(0)}")
                : server[0].SignalAsync("TERM")
        );
        Assert.Equal(0, await server[0].ExitAsync());
        await calling;
        Assert.DoesNotContain("TKA901", server[0].Output);
    }

    private static async Task ExchangeAsync<TRequest, TResponse>(
        AsyncDuplexStreamingCall<TRequest, TResponse> call,
        TRequest request
    )
    {
        using (call)
        {
            await call.RequestStream.WriteAsync(request);
            await call.ResponseStream.MoveNext(CancellationToken.None);
        }
    }

    private static async Task RepeatAsync(TkvProcess server, Func<CallOptions, Task> call)
    {
        while (!server.HasExited)
        {
            await Task.Yield();
            try
            {
                await call(new CallOptions(deadline: DateTime.UtcNow.AddSeconds(1)));
            }
            catch (RpcException e)
            {
                // This is the status of a handler that has thrown an unexpected exception.
                Assert.False(e.StatusCode == StatusCode.Unknown, e.Status.Detail);
            }
            catch (InvalidOperationException)
            {
                // The stream had ended before the request was written.
            }
        }
    }
}
