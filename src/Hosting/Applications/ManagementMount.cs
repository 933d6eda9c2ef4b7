using Akka.Actor;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Management;
using TiKvActors.Node.Web;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Serves the <see cref="ManagementHandler"/> below a path of an application, whose authorization takes the place of
/// users' certificates and grants. The application has a node, or else reaches the database by its client. Thread-safe.
/// </summary>
internal sealed class ManagementMount
{
    /// <summary>The route value with the path below the site's own.</summary>
    public const string RestOfPath = "tikvPath";

    private const string Closed =
        "these endpoints are closed: call RequireAuthorization or AllowAnonymous on the result of MapTikvManagement";

    private const string NoMetrics =
        "an application has no metrics endpoint here: export the meter TiKvActors, or TiKvActors.Client without a node "
        + "(docs/coding/applications.md)";

    private static readonly object _adminKey = new();

    /// <summary>The application decides to which host names it responds.</summary>
    private static readonly CrossSiteGuard _browsers = new(["*"]);

    private readonly IServiceProvider _services;
    private readonly TikvManagementOptions _options;
    private readonly Lazy<ManagementHandler> _site;

    public ManagementMount(IServiceProvider services, TikvManagementOptions options)
    {
        _services = services;
        _options = options;
        _site = new Lazy<ManagementHandler>(CreateSite);
        Probes = new StatusProbes(IsReadyAsync);
    }

    public StatusProbes Probes { get; }

    private ActorSystem? Application => _services.GetService<ActorSystem>();

    /// <summary>The application's node; null if it has none.</summary>
    private TikvService? Service =>
        _services.GetService<TikvService>()
        ?? (
            Application is { } system && system.Settings.Setup.Get<AkkaHostingSetup>().HasValue
                ? system.GetTikv()
                : null
        );

    public async Task HandleAsync(HttpContext http)
    {
        if (!http.GetEndpoint()!.Metadata.Any(item => item is IAuthorizeData or AuthorizationPolicy or IAllowAnonymous))
        {
            await ManagementHandler
                .Text(Closed, StatusCodes.Status403Forbidden)
                .ExecuteAsync(http)
                .ConfigureAwait(false);
            return;
        }

        if (Service is { HasStarted: false })
        {
            await ManagementHandler
                .Text("the node has not started yet", StatusCodes.Status503ServiceUnavailable)
                .ExecuteAsync(http)
                .ConfigureAwait(false);
            return;
        }

        http.Features.Set(CallerOf(http));
        http.Items[_adminKey] = await IsAdminAsync(http).ConfigureAwait(false);
        var request = http.Request;
        var outerBase = request.PathBase;
        var outerPath = request.Path;
        var rest = $"{request.RouteValues[RestOfPath]}";
        request.PathBase += outerPath.Value![..^rest.Length].TrimEnd('/');
        request.Path = new PathString($"/{rest}");
        try
        {
            await _browsers.CheckAsync(http, _site.Value.HandleAsync).ConfigureAwait(false);
        }
        finally
        {
            request.PathBase = outerBase;
            request.Path = outerPath;
        }
    }

    /// <summary>Returns the user whom the audit log names.</summary>
    private static Caller CallerOf(HttpContext http) =>
        http.User.Identity is { IsAuthenticated: true } user
            ? new Caller(CallerKind.User, user.Name ?? "without a name", http.Connection.RemoteIpAddress)
            : new Caller(CallerKind.Anonymous, "", http.Connection.RemoteIpAddress);

    private async Task<bool> IsAdminAsync(HttpContext http)
    {
        if (_options.AdminPolicy is not { } policy)
            return true;
        var authorization = http.RequestServices.GetRequiredService<IAuthorizationService>();
        return (await authorization.AuthorizeAsync(http.User, http, policy).ConfigureAwait(false)).Succeeded;
    }

    private async Task<bool> IsReadyAsync() =>
        Service is { } node
            ? await node.IsReadyAsync().ConfigureAwait(false)
            : (await ManageClient().CheckReadinessAsync().ConfigureAwait(false)).IsReady;

    /// <summary>Takes the client among the application's services, or else that of its actor system.</summary>
    private ManagedClient ManageClient()
    {
        var client = _services.GetService<TikvClient>();
        if (client is null && Application?.Settings.Setup.Get<TikvClientSetup>() is { HasValue: true } setup)
            client = setup.Value.ClientOf(Application) as TikvClient;
        return new ManagedClient(
            client,
            _services.GetService<TestSandbox>()?.Node.Node,
            _services.GetRequiredService<ILoggerFactory>().CreateLogger(ManagedClient.LogCategory)
        );
    }

    private ManagementHandler CreateSite() =>
        new(
            Service is { } service ? new ManagedNode(service.Node) : ManageClient(),
            new ManagementRights(
                _options.AllowChanges,
                ReadsData: _options.Data != TikvDataAccess.Off,
                WritesData: _options.Data == TikvDataAccess.Write
            )
            {
                IsAdmin = http => http.Items[_adminKey] is true,
                UserOf = _ => null,
                ChangesOption = $"{nameof(TikvManagementOptions)}.{nameof(_options.AllowChanges)} = true",
                DataOption = $"{nameof(TikvManagementOptions)}.{nameof(_options.Data)}",
            },
            ManagementHandler.Text(NoMetrics, StatusCodes.Status404NotFound).ExecuteAsync,
            Application
        );
}
