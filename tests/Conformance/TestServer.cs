using System.Collections.Concurrent;
using System.Net.NetworkInformation;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using TiKvActors.Node.Grpc;

namespace TiKvActors.Conformance;

/// <summary>A server with the echo service and an ordinary HTTP page on one port.</summary>
internal sealed class TestServer : IAsyncDisposable
{
    private readonly GrpcServer _server;

    private TestServer(GrpcServer server, EchoService echo, ConcurrentQueue<string> reports)
    {
        _server = server;
        Echo = echo;
        Reports = reports;
    }

    public EchoService Echo { get; }

    public ConcurrentQueue<string> Reports { get; }

    public int Port => _server.Port;

    /// <summary>The number of connections that the server has not closed.</summary>
    public int Connections =>
        IPGlobalProperties
            .GetIPGlobalProperties()
            .GetActiveTcpConnections()
            .Count(c => c.LocalEndPoint.Port == Port && c.State is TcpState.Established or TcpState.CloseWait);

    public static async Task<TestServer> StartAsync(Func<GrpcSettings, GrpcSettings>? change = null)
    {
        var echo = new EchoService();
        var reports = new ConcurrentQueue<string>();
        // The server sends no pings. A client with one thread can't answer them while it prepares thousands of calls,
        // and would lose its connection.
        var settings = new GrpcSettings("127.0.0.1", 0) { KeepAliveTime = Timeout.InfiniteTimeSpan };
        var server = await GrpcServer.StartAsync(
            change?.Invoke(settings) ?? settings,
            [echo.ToService()],
            _ => Task.FromResult(true),
            routes => routes.MapGet("/page", (HttpRequest request) => Results.Text($"page by {request.Protocol}\n")),
            (what, e) => reports.Enqueue($"{what}: {e?.Message}"),
            "test.host",
            "test.port"
        );
        return new TestServer(server, echo, reports);
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();
}
