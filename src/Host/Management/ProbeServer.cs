using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using TiKvActors.Hosting.Grpc.Web;
using TiKvActors.Hosting.Nodes;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Host.Management;

/// <summary>
/// Serves the statuses of <c>/alive</c> and <c>/ready</c> to supervisors that can't show a certificate, such as
/// Kubernetes' kubelet. The port has no TLS, so its answers have no body.
/// </summary>
internal sealed class ProbeServer : IAsyncDisposable
{
    private const string Option = "--probes";

    private readonly TikvHost _node;
    private readonly WebApplication _web;
    private readonly Lock _gate = new();
    private Task<NodeReadiness>? _readiness;

    private ProbeServer(TikvHost node, WebApplication web)
    {
        _node = node;
        _web = web;
    }

    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">The port cannot be used.</exception>
    public static async Task<ProbeServer> StartAsync(TikvHost node, string host, int port)
    {
        var builder = WebServer.NewBuilder(ConnectionKind.Management);
        builder.Listen(host, port, Option, Option, _ => { });
        var server = new ProbeServer(node, builder.Build());
        server._web.Run(server.AnswerAsync);
        await server._web.StartAsync(host, port, Option);
        return server;
    }

    public async ValueTask DisposeAsync()
    {
        await _web.StopAsync();
        await _web.DisposeAsync();
    }

    private async Task AnswerAsync(HttpContext http) =>
        http.Response.StatusCode = http.Request.Path.Value switch
        {
            "/alive" => StatusCodes.Status200OK,
            "/ready" => (await ReadinessAsync()).IsReady
                ? StatusCodes.Status200OK
                : StatusCodes.Status503ServiceUnavailable,
            _ => StatusCodes.Status404NotFound,
        };

    /// <summary>Concurrent requests share one check, so that strangers can't flood PD through this port.</summary>
    private Task<NodeReadiness> ReadinessAsync()
    {
        lock (_gate)
            return _readiness is { IsCompleted: false } ? _readiness : _readiness = NodeReadiness.OfAsync(_node);
    }
}
