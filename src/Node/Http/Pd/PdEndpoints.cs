using System.Text.Json;
using System.Text.Json.Serialization;
using Grpc.Core;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Node.Grpc.Services;

namespace TiKvActors.Node.Http.Pd;

/// <summary>
/// Answers a request for one endpoint, or throws an <see cref="RpcException"/> such as those of
/// <see cref="EndpointErrors"/>.
/// </summary>
/// <returns>The value that is sent as JSON.</returns>
internal delegate Task<object?> EndpointHandler(EndpointCall request);

/// <summary>
/// Serves <c>/pd/api</c> on PD's port, in the format that PD's tools read. Fields that this cluster doesn't know are
/// omitted. A parameter that the endpoint has not read is refused: see <see cref="EndpointCall"/>.
/// </summary>
internal sealed class PdEndpoints(IEndpointRouteBuilder routes, ActorBridge actors)
{
    /// <summary>The response to a change.</summary>
    public const string Done = "done";

    private static readonly JsonSerializerOptions _json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        WriteIndented = true,
    };

    public static void Map(IEndpointRouteBuilder routes, ActorBridge actors)
    {
        var endpoints = new PdEndpoints(routes, actors);
        ClusterEndpoints.Map(endpoints);
        SettingEndpoints.Map(endpoints);
        RuleEndpoints.Map(endpoints);
        TidbRuleEndpoints.Map(endpoints);
        StoreEndpoints.Map(endpoints);
        RegionEndpoints.Map(endpoints);
        OperatorEndpoints.Map(endpoints);
        SchedulerEndpoints.Map(endpoints);
        SafePointEndpoints.Map(endpoints);
        KeyspaceEndpoints.Map(endpoints);
        routes.Map(
            "/pd/{**rest}",
            (RequestDelegate)(
                http =>
                    WriteAsync(
                        http,
                        StatusCodes.Status404NotFound,
                        $"{http.Request.Method} {http.Request.Path} is not supported: "
                            + "docs/reference/protocol.md lists the endpoints"
                    )
            )
        );
    }

    /// <param name="path">The route below <c>/pd/api/</c>.</param>
    public void Get(string path, EndpointHandler handler) => Add(HttpMethods.Get, path, handler);

    public void GetConstant(string path, object? value) => Get(path, _ => Task.FromResult(value));

    public void Post(string path, EndpointHandler handler) => Add(HttpMethods.Post, path, handler);

    public void Put(string path, EndpointHandler handler) => Add(HttpMethods.Put, path, handler);

    public void Patch(string path, EndpointHandler handler) => Add(HttpMethods.Patch, path, handler);

    public void Delete(string path, EndpointHandler handler) => Add(HttpMethods.Delete, path, handler);

    private void Add(string method, string path, EndpointHandler handler) =>
        routes.MapMethods($"/pd/api/{path}", [method], (RequestDelegate)(http => AnswerAsync(http, handler)));

    private async Task AnswerAsync(HttpContext http, EndpointHandler handler)
    {
        try
        {
            // Any web page can make a browser send such a request to a port on its machine.
            if (!HttpMethods.IsGet(http.Request.Method) && http.Request.Headers.Origin.Count > 0)
                throw RpcErrors.Of(StatusCode.PermissionDenied, "web pages may not change the cluster");
            var request = await EndpointCall.ReadAsync(http, actors);
            var response = await handler(request);
            request.RefuseUnread();
            await WriteAsync(http, StatusCodes.Status200OK, response);
        }
        catch (RpcException e)
        {
            await WriteAsync(http, StatusOf(e.StatusCode), e.Status.Detail);
        }
        catch (BadHttpRequestException e)
        {
            await WriteAsync(http, e.StatusCode, e.Message);
        }
    }

    private static int StatusOf(StatusCode code) =>
        code switch
        {
            StatusCode.InvalidArgument => StatusCodes.Status400BadRequest,
            StatusCode.PermissionDenied => StatusCodes.Status403Forbidden,
            StatusCode.NotFound => StatusCodes.Status404NotFound,
            _ => StatusCodes.Status503ServiceUnavailable,
        };

    private static Task WriteAsync(HttpContext http, int status, object? value) =>
        Results
            .Text(JsonSerializer.Serialize(value, _json) + "\n", ConfigJson.ContentType, statusCode: status)
            .ExecuteAsync(http);
}
