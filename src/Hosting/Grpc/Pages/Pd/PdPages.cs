using System.Text.Json;
using System.Text.Json.Serialization;
using Grpc.Core;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Hosting.Grpc.Services;

namespace TiKvActors.Hosting.Grpc.Pages.Pd;

/// <summary>
/// Answers a request for one page, or throws an <see cref="RpcException"/> such as those of <see cref="PageErrors"/>.
/// </summary>
/// <returns>The value that is sent as JSON.</returns>
internal delegate Task<object?> Page(PageRequest request);

/// <summary>
/// Serves <c>/pd/api</c> on PD's port, in the format that PD's tools read. Fields that this cluster doesn't know are
/// left out. A parameter that the page has not read is refused: see <see cref="PageRequest"/>.
/// </summary>
internal sealed class PdPages
{
    /// <summary>The answer to a change.</summary>
    public const string Done = "done";

    private static readonly JsonSerializerOptions _json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        WriteIndented = true,
    };

    private readonly IEndpointRouteBuilder _routes;
    private readonly NodeActors _actors;

    private PdPages(IEndpointRouteBuilder routes, NodeActors actors)
    {
        _routes = routes;
        _actors = actors;
    }

    public static void Map(IEndpointRouteBuilder routes, NodeActors actors)
    {
        var pages = new PdPages(routes, actors);
        ClusterPages.Map(pages);
        SettingPages.Map(pages);
        RulePages.Map(pages);
        TidbRulePages.Map(pages);
        StorePages.Map(pages);
        RegionPages.Map(pages);
        OperatorPages.Map(pages);
        SchedulerPages.Map(pages);
        SafePointPages.Map(pages);
        KeyspacePages.Map(pages);
        routes.Map(
            "/pd/{**rest}",
            (RequestDelegate)(
                http =>
                    WriteAsync(
                        http,
                        StatusCodes.Status404NotFound,
                        $"{http.Request.Method} {http.Request.Path} is not supported: docs/coding/clients.md lists the pages"
                    )
            )
        );
    }

    /// <param name="path">The route below <c>/pd/api/</c>.</param>
    public void Get(string path, Page page) => Add(HttpMethods.Get, path, page);

    /// <inheritdoc cref="Get"/>
    public void Post(string path, Page page) => Add(HttpMethods.Post, path, page);

    /// <inheritdoc cref="Get"/>
    public void Put(string path, Page page) => Add(HttpMethods.Put, path, page);

    /// <inheritdoc cref="Get"/>
    public void Patch(string path, Page page) => Add(HttpMethods.Patch, path, page);

    /// <inheritdoc cref="Get"/>
    public void Delete(string path, Page page) => Add(HttpMethods.Delete, path, page);

    private void Add(string method, string path, Page page) =>
        _routes.MapMethods($"/pd/api/{path}", [method], (RequestDelegate)(http => AnswerAsync(http, page)));

    private async Task AnswerAsync(HttpContext http, Page page)
    {
        try
        {
            // Any web page can make a browser send such a request to a port on its machine.
            if (!HttpMethods.IsGet(http.Request.Method) && http.Request.Headers.Origin.Count > 0)
                throw RpcErrors.Of(StatusCode.PermissionDenied, "web pages may not change the cluster");
            var request = await PageRequest.ReadAsync(http, _actors);
            var answer = await page(request);
            request.RefuseUnread();
            await WriteAsync(http, StatusCodes.Status200OK, answer);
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
