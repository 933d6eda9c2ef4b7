using Grpc.Core;
using Microsoft.AspNetCore.Http;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Access;

/// <summary>Checks the requests for HTTP endpoints. Thread-safe.</summary>
internal sealed class HttpAuthorizer(NodeAccessControl access)
{
    private const int MaxRefusedActionLength = 200;

    /// <summary>
    /// Responds with 403 if the caller lacks the grant for an endpoint, and passes the request on otherwise.
    /// </summary>
    public async Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        var caller = CallerIdentification.Of(http);
        var level = HttpAccessRules.LevelOf(http.Request.Method, http.Request.Path.Value ?? "");
        try
        {
            if (level != AccessLevel.Anyone)
                await access.WaitForRulesAsync(caller).ConfigureAwait(false);
        }
        catch (RpcException e)
        {
            await RefuseAsync(http, StatusCodes.Status503ServiceUnavailable, e.Status.Detail).ConfigureAwait(false);
            return;
        }

        if (access.Authorize(access.Rules, caller, new Permission(level), Shorten(ActionOf(http))) is { } denial)
        {
            await RefuseAsync(http, StatusCodes.Status403Forbidden, denial).ConfigureAwait(false);
            return;
        }

        // The only endpoint of this level asks the stores for their safe timestamps.
        if (level == AccessLevel.User)
            await access.ThrottleAsync(caller, new StoreSafeTSRequest(), http.RequestAborted).ConfigureAwait(false);
        await next(http).ConfigureAwait(false);
    }

    /// <summary>
    /// Passes a request on, and records it if it asks for a change. Its URL and body must have no values of keys.
    /// </summary>
    internal async Task RecordAsync(HttpContext http, RequestDelegate next)
    {
        if (!HttpAccessRules.IsChange(http.Request.Method))
        {
            await next(http).ConfigureAwait(false);
            return;
        }

        http.Request.EnableBuffering();
        var outcome = "its outcome is unknown";
        try
        {
            await next(http).ConfigureAwait(false);
            outcome = $"status {http.Response.StatusCode}";
        }
        finally
        {
            // The length of a buffered body is what the endpoint has read, so this doesn't wait for the client.
            var body = new byte[http.Request.Body.Length];
            http.Request.Body.Position = 0;
            await http.Request.Body.ReadExactlyAsync(body).ConfigureAwait(false);
            var request = $"{http.Request.QueryString} {AuditLog.Compact(body)}".Trim();
            access.Audit.RecordChange(CallerIdentification.Of(http), ActionOf(http), request, outcome);
        }
    }

    private static string ActionOf(HttpContext http) => $"{http.Request.Method} {http.Request.Path}";

    private static string Shorten(string action) => action[..Math.Min(action.Length, MaxRefusedActionLength)];

    private static Task RefuseAsync(HttpContext http, int status, string reason) =>
        Results.Text(reason + "\n", statusCode: status).ExecuteAsync(http);
}
