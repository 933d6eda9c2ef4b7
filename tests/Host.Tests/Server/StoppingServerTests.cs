using Grpc.Core;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;
using Xunit.Abstractions;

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
        await using var server = new SingleServer(print);
        await server.StartAsync("--set tikv.management.allow-changes=on");
        using var storeChannel = SingleServer.ChannelTo(server.StorePort);
        using var pdChannel = SingleServer.ChannelTo(server.PdPort);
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
        var calling = Task.WhenAll(calls.Concat(calls).Select(call => RepeatAsync(server.Process, call)));
        using var http = new HttpClient();
        await (
            leaves
                ? http.DeleteAsync(
                    $"http://127.0.0.1:{server.ManagementPort}/cluster/members/127.0.0.1:{server.NodePort}"
                )
                : server.Process.SignalAsync("TERM")
        );
        Assert.Equal(0, await server.Process.ExitAsync());
        await calling;
        Assert.DoesNotContain("TKA901", server.Process.Output);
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
