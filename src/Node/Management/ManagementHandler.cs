using Akka.Actor;
using Microsoft.AspNetCore.Http;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Node.Http;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;
using Change = TiKvActors.Protocol.ClusterChangeRequest.Types.Change;

namespace TiKvActors.Node.Management;

/// <summary>
/// Answers management requests: those of the console, and of supervisors, load balancers and Prometheus. The caller
/// has checked who sends them. Thread-safe.
/// </summary>
/// <param name="application">The actor system of the application that serves the requests; null if none.</param>
internal sealed class ManagementHandler(
    IManagedDatabase database,
    ManagementRights rights,
    RequestDelegate metrics,
    ActorSystem? application = null
)
{
    private const string MemberPrefix = "/cluster/members/";
    private const string NoConfig = "the application has no node: the console's page Settings shows the database's";

    private static readonly string[] _get = [HttpMethods.Get];
    private static readonly string[] _getOrHead = [HttpMethods.Get, HttpMethods.Head];
    private static readonly string[] _deleteOrPut = [HttpMethods.Delete, HttpMethods.Put];

    private readonly Lazy<RequestDelegate> _console = new(() => ConsoleFactory.Create(database, rights, application));

    public static IResult Text(string line, int status) => Results.Text(line + "\n", statusCode: status);

    public async Task HandleAsync(HttpContext http)
    {
        IResult? result;
        try
        {
            result = await AnswerAsync(http).ConfigureAwait(false);
        }
        catch (TikvException e)
        {
            var isDenied = e is PermissionDeniedException;
            result = Text(
                e.Message,
                isDenied ? StatusCodes.Status403Forbidden : StatusCodes.Status503ServiceUnavailable
            );
        }

        if (result is not null)
            await result.ExecuteAsync(http).ConfigureAwait(false);
        else
            await (PathOf(http) == "/metrics" ? metrics : _console.Value)(http).ConfigureAwait(false);
    }

    private static string PathOf(HttpContext http) => $"{http.Request.Path.Value}".TrimEnd('/');

    /// <returns>Null for the metrics and the console.</returns>
    private async Task<IResult?> AnswerAsync(HttpContext http) =>
        PathOf(http) switch
        {
            // These three ignore parameters, because some load balancers and scrapers add their own.
            "/alive" => CheckMethod(http, _getOrHead) ?? Text("alive", StatusCodes.Status200OK),
            "/ready" => CheckMethod(http, _getOrHead) ?? await ReadyAsync().ConfigureAwait(false),
            "/metrics" => CheckMethod(http, _get),
            "/safe-to-stop" => Check(http, _getOrHead) ?? await SafeToStopAsync().ConfigureAwait(false),
            "/config" => Check(http, _get) ?? Config(),
            "/cluster/members" => Check(http, _get)
                ?? Json(ClusterJson.Text(await database.ListMembersAsync(http.RequestAborted).ConfigureAwait(false))),
            "/application/cluster/members" => Check(http, _get) ?? ApplicationMembers(),
            var path when path.StartsWith(MemberPrefix, StringComparison.Ordinal) => await ChangeMemberAsync(
                    http,
                    path[MemberPrefix.Length..]
                )
                .ConfigureAwait(false),
            _ => null,
        };

    private static IResult Json(string text, bool isGood = true) =>
        Results.Text(
            text + "\n",
            ConfigJson.ContentType,
            statusCode: isGood ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable
        );

    private static IResult? CheckMethod(HttpContext http, string[] methods)
    {
        if (methods.Contains(http.Request.Method))
            return null;
        http.Response.Headers.Allow = string.Join(", ", methods);
        return Text($"this path takes only {http.Response.Headers.Allow}", StatusCodes.Status405MethodNotAllowed);
    }

    /// <summary>
    /// Also refuses input that the endpoint would ignore. Its sender may rely on it, as with <c>dry-run=true</c>.
    /// </summary>
    private static IResult? Check(HttpContext http, string[] methods, params string[] parameters)
    {
        if (CheckMethod(http, methods) is { } refusal)
            return refusal;
        var request = http.Request;
        var known = parameters.Length == 0 ? "no parameters" : $"only {string.Join(", ", parameters)} in its URL";
        if (request.Query.Keys.Except(parameters).FirstOrDefault() is { } unknown)
            return Text(
                $"the parameter {unknown} is unknown: this request takes {known}",
                StatusCodes.Status400BadRequest
            );
        return request is { ContentLength: > 0 } or { Headers.TransferEncoding.Count: > 0 }
            ? Text($"this request takes no body, and {known}", StatusCodes.Status400BadRequest)
            : null;
    }

    private async Task<IResult> ReadyAsync()
    {
        var (isReady, details) = await database.CheckReadinessAsync().ConfigureAwait(false);
        return Json(details, isReady);
    }

    private IResult Config() =>
        database.Node is { } node ? Json(ConfigJson.Text(node.System)) : Text(NoConfig, StatusCodes.Status404NotFound);

    private IResult ApplicationMembers() =>
        application is { Settings.HasCluster: true }
            ? Json(ClusterJson.TextOfAkkaManagement(AkkaCluster.Get(application)))
            : Text("there is no application with an Akka cluster here", StatusCodes.Status404NotFound);

    private async Task<IResult> SafeToStopAsync()
    {
        var reasons = database.Node is { } node
            ? await Tikv.Get(node.System).CheckSafeToStopAsync().ConfigureAwait(false)
            : [];
        return Json(ClusterJson.Text(json => ClusterJson.WriteSafeToStop(json, reasons)), reasons.Count == 0);
    }

    private async Task<IResult> ChangeMemberAsync(HttpContext http, string address)
    {
        var isPut = HttpMethods.IsPut(http.Request.Method);
        if (Check(http, _deleteOrPut, isPut ? ["operation"] : []) is { } refusal)
            return refusal;
        if (!rights.AllowsChanges)
            return Text(
                $"changes are off: set {rights.ChangesOption}, or use tkv ctl cluster",
                StatusCodes.Status403Forbidden
            );
        if (!rights.IsAdmin(http))
            return Text("only administrators may make changes", StatusCodes.Status403Forbidden);
        var operation = isPut ? $"{http.Request.Query["operation"]}" : "leave";
        var change = operation.ToLowerInvariant() switch
        {
            "leave" => Change.Leave,
            "down" => Change.Down,
            _ => Change.None,
        };
        if (change == Change.None)
            return Text("operation must be leave or down", StatusCodes.Status400BadRequest);
        var action = change == Change.Leave ? $"Make {address} leave" : $"Mark {address} as down";
        try
        {
            var request = new ClusterChangeRequest { Change = change, Address = address };
            var reason = await database.ChangeMemberAsync(request).ConfigureAwait(false);
            if (reason.Length > 0)
                return Text(reason, StatusCodes.Status404NotFound);
        }
        catch (UndeterminedException)
        {
            database.RecordChange(http, action, "its outcome is unknown");
            throw;
        }

        database.RecordChange(http, action, "begun over HTTP");
        return Text($"{address}: {operation} has begun", StatusCodes.Status202Accepted);
    }
}
