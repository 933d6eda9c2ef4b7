using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using TiKvActors.Node.Access;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Node.Management;
using TiKvActors.Node.Web;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Host.Management;

/// <summary>
/// Serves a node's management port: the console, and endpoints for supervisors, load balancers and Prometheus.
/// </summary>
internal sealed class ManagementServer : IAsyncDisposable
{
    private readonly WebApplication _web;

    private ManagementServer(WebApplication web) => _web = web;

    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">The port cannot be used.</exception>
    public static async Task<ManagementServer> StartAsync(TikvNode host, ManagementSettings settings)
    {
        var builder = NewBuilder();
        var configure = host.Tls is { } tls ? WebServer.WithTls(tls, host.Access) : _ => { };
        builder.Listen(settings.Host, settings.Port, "tikv.management.host", "tikv.management.port", configure);
        var web = builder.Build();
        web.Use(CrossSiteGuard.Of(host.System.Settings.Config).CheckUnlessProbeAsync);
        web.Use(new HttpAuthorizer(host.Access).CheckAsync);
        var rights = new ManagementRights(settings.AllowsChanges, settings.ReadsData, settings.WritesData)
        {
            IsAdmin = host.Access.IsAdmin,
            UserOf = NodeAccessControl.UserOf,
            ChangesOption = "tikv.management.allow-changes = on",
            DataOption = "tikv.management.data",
        };
        web.Run(new ManagementHandler(new ManagedNode(host), rights, MetricsEndpoint.Create(web.Services)).HandleAsync);
        await web.StartAsync(settings.Host, settings.Port, "tikv.management.port");
        return new ManagementServer(web);
    }

    public async ValueTask DisposeAsync()
    {
        await _web.StopAsync();
        await _web.DisposeAsync();
    }

    /// <summary>Creates a server whose URLs have space for the longest key, with all its bytes escaped.</summary>
    public static WebApplicationBuilder NewBuilder()
    {
        var builder = WebServer.NewBuilder(ConnectionKind.Management);
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Limits.MaxRequestLineSize = 128 * 1024);
        return builder;
    }
}
