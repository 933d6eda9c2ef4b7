using System.Text.Json;
using Akka.Cluster;
using Akka.Event;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Nodes;
using TiKvActors.Grpc.Pages;
using TiKvActors.Grpc.Web;
using TiKvActors.Hosting;
using TiKvActors.Protocol;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Host.Management;

/// <summary>Serves a node's management port: the console, and pages for supervisors, load balancers and Prometheus.</summary>
internal sealed class ManagementServer : IAsyncDisposable
{
    private const string Json = ConfigJson.ContentType;

    /// <summary>The pages that programs call by any name of a service. They change nothing, and show no keys or settings.</summary>
    private static readonly string[] _probes = ["/alive", "/ready", "/safe-to-stop", "/metrics"];

    private readonly WebApplication _web;

    private ManagementServer(WebApplication web) => _web = web;

    /// <param name="reword">Replaces the calls that the cluster's messages recommend by commands, for the console.</param>
    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">The port cannot be used.</exception>
    public static async Task<ManagementServer> StartAsync(TikvHost host, ManagementSettings settings, Func<string, string>? reword = null)
    {
        var builder = NewBuilder();
        builder.Services.AddRoutingCore();
        var configure = settings.Tls is { } tls
            ? WebServer.WithTls(tls, (what, _) => host.System.Log.Error("Management port: {Reason}", what)) : _ => { };
        builder.Listen(settings.Host, settings.Port, "tikv.management.host", "tikv.management.port", configure);
        var web = builder.Build();
        Guard(web, host, settings);
        var console = new Lazy<RequestDelegate>(() => NodeConsole.Create(host, settings, reword ?? (message => message)));
        web.Use((http, next) => http.GetEndpoint() is null ? console.Value(http) : next(http));
        web.Use(ExplainWrongMethodAsync);
        Map(web, host, settings);
        await web.StartAsync(settings.Host, settings.Port, "tikv.management.port");
        return new ManagementServer(web);
    }

    public async ValueTask DisposeAsync()
    {
        await _web.StopAsync();
        await _web.DisposeAsync();
    }

    /// <summary>Creates a server whose URLs have room for the longest key, with all its bytes escaped.</summary>
    public static WebApplicationBuilder NewBuilder()
    {
        var builder = WebServer.NewBuilder(ConnectionKind.Management);
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Limits.MaxRequestLineSize = 128 * 1024);
        return builder;
    }

    private static void Guard(WebApplication web, TikvHost host, ManagementSettings settings)
    {
        // With TLS, a browser checks the name against the certificate.
        var guard = new BrowserGuard(
            settings.Tls is null ? [.. settings.HostNames, Cluster.Get(host.System).SelfAddress.Host ?? "localhost"] : ["*"]);
        web.Use((http, next) => _probes.Contains(http.Request.Path.Value) ? next(http) : guard.CheckAsync(http, next));
    }

    /// <summary>Adds the reason to a response with the status 405, which ASP.NET leaves empty.</summary>
    private static async Task ExplainWrongMethodAsync(HttpContext http, RequestDelegate next)
    {
        await next(http);
        if (http.Response is { StatusCode: StatusCodes.Status405MethodNotAllowed, HasStarted: false } response)
        {
            response.ContentType = "text/plain";
            await response.WriteAsync($"this path takes only {response.Headers.Allow}\n");
        }
    }

    private static void Map(WebApplication web, TikvHost host, ManagementSettings settings)
    {
        web.MapGet("/alive", () => Results.Text("alive\n"));
        web.MapGet("/ready", () => ReadyAsync(host));
        web.MapGet("/safe-to-stop", () => SafeToStopAsync(host));
        web.MapGet(
            "/cluster/members", () => Results.Text(ClusterJson.Text(ClusterAdministration.State(Cluster.Get(host.System))) + "\n", Json));
        web.MapDelete("/cluster/members/{address}", (string address) => Change(host, settings, address, "leave"));
        web.MapPut("/cluster/members/{address}", (string address, string? operation) => Change(host, settings, address, operation));
        MetricsPage.Map(web);
        web.MapGet("/config", () => Results.Text(ConfigJson.Text(host.System.Settings.Config) + "\n", Json));
    }

    private static async Task<IResult> ReadyAsync(TikvHost host)
    {
        var now = await NodeReadiness.OfAsync(host);
        var text = JsonSerializer.Serialize(new
        {
            ready = now.IsReady,
            storageOpen = now.StorageOpen,
            memberUp = now.MemberUp,
            pdKnown = now.PdKnown,
            accepted = now.Accepted,
            missing = now.Missing,
            warnings = now.Warnings,
        });
        return Results.Text(text + "\n", Json, statusCode: now.IsReady ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable);
    }

    private static async Task<IResult> SafeToStopAsync(TikvHost host)
    {
        var reasons = await Tikv.Get(host.System).WhyUnsafeToStopAsync();
        return Results.Text(
            ClusterJson.Text(json => ClusterJson.WriteSafeToStop(json, reasons)) + "\n", Json,
            statusCode: reasons.Count == 0 ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable);
    }

    private static IResult Change(TikvHost host, ManagementSettings settings, string address, string? operation)
    {
        if (!settings.AllowsChanges)
        {
            return Results.Text(
                "changes are off: set tikv.management.allow-changes = on, or use ./tkv ctl cluster\n",
                statusCode: StatusCodes.Status403Forbidden);
        }

        var change = operation?.ToLowerInvariant() switch
        {
            "leave" => ClusterChangeRequest.Types.Change.Leave,
            "down" => ClusterChangeRequest.Types.Change.Down,
            _ => ClusterChangeRequest.Types.Change.None,
        };
        if (change == ClusterChangeRequest.Types.Change.None)
            return Results.Text("operation must be leave or down\n", statusCode: StatusCodes.Status400BadRequest);
        var why = ClusterAdministration.Change(Cluster.Get(host.System), new ClusterChangeRequest { Change = change, Address = address });
        return why.Length == 0
            ? Results.Text($"{address}: {operation} has begun\n", statusCode: StatusCodes.Status202Accepted)
            : Results.Text(why + "\n", statusCode: StatusCodes.Status404NotFound);
    }
}
