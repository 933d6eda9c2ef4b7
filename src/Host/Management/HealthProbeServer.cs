using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Node.Management;
using TiKvActors.Node.Web;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Host.Management;

/// <summary>
/// Serves the statuses of <c>/alive</c> and <c>/ready</c> to supervisors that can't show a certificate, such as
/// Kubernetes' kubelet. The port has no TLS, so its responses have no body.
/// </summary>
internal sealed class HealthProbeServer : IAsyncDisposable
{
    private const string Option = "--probes";

    private readonly WebApplication _web;
    private readonly StatusProbes _probes;

    private HealthProbeServer(TikvNode node, WebApplication web)
    {
        _web = web;
        _probes = new StatusProbes(async () => (await node.CheckReadinessAsync()).IsReady);
    }

    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">The port cannot be used.</exception>
    public static async Task<HealthProbeServer> StartAsync(TikvNode node, string host, int port)
    {
        var builder = WebServer.NewBuilder(ConnectionKind.Management);
        builder.Listen(host, port, Option, Option, _ => { });
        var server = new HealthProbeServer(node, builder.Build());
        server._web.Run(server.AnswerAsync);
        await server._web.StartAsync(host, port, Option);
        return server;
    }

    public async ValueTask DisposeAsync()
    {
        await _web.StopAsync();
        await _web.DisposeAsync();
    }

    private Task AnswerAsync(HttpContext http) =>
        http.Request.Path.Value switch
        {
            "/alive" => StatusProbes.AliveAsync(http),
            "/ready" => _probes.ReadyAsync(http),
            _ => Results.NotFound().ExecuteAsync(http),
        };
}
