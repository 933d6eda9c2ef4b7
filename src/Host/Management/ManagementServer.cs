using System.Text.Json;
using Akka.Cluster;
using Akka.Event;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Nodes;
using TiKvActors.Hosting.Grpc.Endpoints;
using TiKvActors.Hosting.Grpc.Guards;
using TiKvActors.Hosting.Grpc.Web;
using TiKvActors.Hosting.Nodes;
using TiKvActors.Protocol;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Host.Management;

/// <summary>
/// Serves a node's management port: the console, and endpoints for supervisors, load balancers and Prometheus.
/// </summary>
internal sealed class ManagementServer : IAsyncDisposable
{
    private const string Json = ConfigJson.ContentType;
    private const string MemberPath = "/cluster/members/{address}";

    private readonly WebApplication _web;

    private ManagementServer(WebApplication web) => _web = web;

    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">The port cannot be used.</exception>
    public static async Task<ManagementServer> StartAsync(TikvHost host, ManagementSettings settings)
    {
        var builder = NewBuilder();
        builder.Services.AddRoutingCore();
        var configure = settings.Tls is { } tls
            ? WebServer.WithTls(tls, host.Access, (what, _) => host.System.Log.Error("Management port: {Reason}", what))
            : _ => { };
        builder.Listen(settings.Host, settings.Port, "tikv.management.host", "tikv.management.port", configure);
        var web = builder.Build();
        web.Use(BrowserGuard.Of(host.System.Settings.Config).CheckUnlessProbeAsync);
        web.Use(new EndpointGuard(host.Access).CheckAsync);
        var console = new Lazy<RequestDelegate>(() => NodeConsole.Create(host, settings));
        web.Use((http, next) => http.GetEndpoint() is null ? console.Value(http) : next(http));
        web.Use(ExplainWrongMethodAsync);
        web.Use(RefuseUnknownInputAsync);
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

    /// <summary>
    /// Refuses input that an endpoint would ignore. Its sender may rely on it, as with <c>dry-run=true</c>.
    /// </summary>
    private static Task RefuseUnknownInputAsync(HttpContext http, RequestDelegate next)
    {
        if (http.GetEndpoint()?.Metadata.GetMetadata<KnownParameters>()?.WhyRefused(http.Request) is not { } reason)
            return next(http);
        return Results.Text(reason + "\n", statusCode: StatusCodes.Status400BadRequest).ExecuteAsync(http);
    }

    private static void Map(WebApplication web, TikvHost host, ManagementSettings settings)
    {
        // These endpoints ignore parameters, because some load balancers and scrapers add their own.
        string[] getOrHead = [HttpMethods.Get, HttpMethods.Head];
        web.MapMethods("/alive", getOrHead, () => Results.Text("alive\n"));
        web.MapMethods("/ready", getOrHead, () => ReadyAsync(host));
        MetricsEndpoint.Map(web);

        var strict = web.MapGroup("").WithMetadata(new KnownParameters());
        strict.MapMethods("/safe-to-stop", getOrHead, () => SafeToStopAsync(host));
        strict.MapGet("/config", () => Results.Text(ConfigJson.Text(host.System) + "\n", Json));
        strict.MapGet("/cluster/members", () =>
            Results.Text(ClusterJson.Text(ClusterAdministration.State(Cluster.Get(host.System))) + "\n", Json)
        );
        strict.MapDelete(MemberPath, (HttpContext http, string address) =>
            Change(host, settings, http, address, "leave")
        );
        strict
            .MapPut(MemberPath, (HttpContext http, string address, string? operation) =>
                Change(host, settings, http, address, operation)
            )
            .WithMetadata(new KnownParameters("operation"));
    }

    private static async Task<IResult> ReadyAsync(TikvHost host)
    {
        var now = await NodeReadiness.OfAsync(host);
        var text = JsonSerializer.Serialize(
            new
            {
                ready = now.IsReady,
                storageOpen = now.StorageOpen,
                memberUp = now.MemberUp,
                pdKnown = now.PdKnown,
                accepted = now.Accepted,
                missing = now.Missing,
                warnings = now.Warnings,
            }
        );
        return Results.Text(
            text + "\n",
            Json,
            statusCode: now.IsReady ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable
        );
    }

    private static async Task<IResult> SafeToStopAsync(TikvHost host)
    {
        var reasons = await Tikv.Get(host.System).WhyUnsafeToStopAsync();
        return Results.Text(
            ClusterJson.Text(json => ClusterJson.WriteSafeToStop(json, reasons)) + "\n",
            Json,
            statusCode: reasons.Count == 0 ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable
        );
    }

    private static IResult Change(
        TikvHost host,
        ManagementSettings settings,
        HttpContext http,
        string address,
        string? operation
    )
    {
        if (!settings.AllowsChanges)
        {
            return Results.Text(
                "changes are off: set tikv.management.allow-changes = on, or use tkv ctl cluster\n",
                statusCode: StatusCodes.Status403Forbidden
            );
        }

        var change = operation?.ToLowerInvariant() switch
        {
            "leave" => ClusterChangeRequest.Types.Change.Leave,
            "down" => ClusterChangeRequest.Types.Change.Down,
            _ => ClusterChangeRequest.Types.Change.None,
        };
        if (change == ClusterChangeRequest.Types.Change.None)
            return Results.Text("operation must be leave or down\n", statusCode: StatusCodes.Status400BadRequest);
        var why = ClusterAdministration.Change(
            Cluster.Get(host.System),
            new ClusterChangeRequest { Change = change, Address = address }
        );
        if (why.Length > 0)
            return Results.Text(why + "\n", statusCode: StatusCodes.Status404NotFound);
        var action =
            change == ClusterChangeRequest.Types.Change.Leave ? $"Make {address} leave" : $"Mark {address} as down";
        host.Access.RecordChange(http, action, "begun over HTTP");
        return Results.Text($"{address}: {operation} has begun\n", statusCode: StatusCodes.Status202Accepted);
    }

    /// <summary>The only parameters that an endpoint takes.</summary>
    private sealed class KnownParameters(params string[] names)
    {
        /// <returns>Null if the request has no other input.</returns>
        public string? WhyRefused(HttpRequest request)
        {
            var known = names.Length == 0 ? "no parameters" : $"only {string.Join(", ", names)} in its URL";
            if (request.Query.Keys.Except(names).FirstOrDefault() is { } unknown)
                return $"the parameter {unknown} is unknown: this request takes {known}";
            return request is { ContentLength: > 0 } or { Headers.TransferEncoding.Count: > 0 }
                ? $"this request takes no body, and {known}"
                : null;
        }
    }
}
