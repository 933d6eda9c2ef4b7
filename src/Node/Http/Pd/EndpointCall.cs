using System.Globalization;
using System.Web;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>
/// A request for one of PD's endpoints, and its connection to PD. It remembers which parameters the endpoint has read,
/// in the query and in the body. Any other parameter is refused before the first change, and before the response. So an
/// endpoint must read all its parameters before it changes anything, and can't ignore one.
/// </summary>
internal sealed class EndpointCall(HttpContext http, ActorBridge actors, JsonInput body)
{
    private const int MaxBodyBytes = 4 << 20;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(5);

    /// <summary>The values of the query as bytes: keys need not be text.</summary>
    private readonly ILookup<string, ByteString> _query = (http.Request.QueryString.Value ?? "")
        .TrimStart('?')
        .Split('&', StringSplitOptions.RemoveEmptyEntries)
        .Select(pair => pair.Split('=', 2))
        .ToLookup(
            pair => HttpUtility.UrlDecode(pair[0]),
            pair => KeyParameters.Unescape(pair.ElementAtOrDefault(1) ?? "")
        );
    private readonly HashSet<string> _read = [];
    private Task<GetMembersResponse>? _members;

    public ActorBridge Actors => actors;

    /// <summary>How long the endpoint waits for each response of an actor.</summary>
    public CallDeadline Time => new(_timeout, http.RequestAborted);

    public JsonInput Body => body.Read();

    /// <summary>The part <c>{id}</c> of the path.</summary>
    public ulong Id => ParseNumber("the id", Route("id"));

    /// <summary>Reads the body as JSON whatever its content type: pd-ctl doesn't always send one.</summary>
    /// <exception cref="BadHttpRequestException">The body is too large or incomplete.</exception>
    public static async Task<EndpointCall> ReadAsync(HttpContext http, ActorBridge actors)
    {
        http.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = MaxBodyBytes;
        using var body = new MemoryStream();
        await http.Request.Body.CopyToAsync(body, http.RequestAborted);
        return new EndpointCall(http, actors, JsonInput.Parse(body.ToArray()));
    }

    // ---- Parameters

    public string Route(string name) => (string)http.Request.RouteValues[name]!;

    /// <summary>
    /// Returns the bytes of the path after a prefix. The web server's own decoding would keep only text.
    /// </summary>
    public ByteString PathAfter(string prefix)
    {
        var path = NulEscapeRewriter.Unmask(
            http.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget.Split('?')[0]
        );
        var start = path.IndexOf(prefix, StringComparison.OrdinalIgnoreCase);
        return start < 0 ? ByteString.Empty : KeyParameters.Unescape(path[(start + prefix.Length)..]);
    }

    public List<string> QueryList(string name) => Values(name).ConvertAll(value => value.ToStringUtf8());

    /// <returns>Null if the query lacks the parameter.</returns>
    public ByteString? QueryBytes(string name) =>
        Values(name) is { Count: <= 1 } values
            ? values.FirstOrDefault()
            : throw Invalid($"{name} can be given only once");

    /// <inheritdoc cref="QueryBytes"/>
    public string? Query(string name) => QueryBytes(name)?.ToStringUtf8();

    /// <inheritdoc cref="QueryBytes"/>
    public ulong? QueryNumber(string name) => Query(name) is { } text ? ParseNumber(name, text) : null;

    /// <returns>False if the query lacks the parameter. True if the parameter has no value.</returns>
    public bool QueryFlag(string name) =>
        Query(name) switch
        {
            null or "false" => false,
            "" or "true" => true,
            _ => throw Invalid($"{name} must be true or false"),
        };

    /// <param name="name">What the error calls the text.</param>
    public static ulong ParseNumber(string name, string text) =>
        ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            ? number
            : throw Invalid($"{name} must be a whole number, at least 0, not \"{text}\"");

    /// <exception cref="RpcException">The request has a parameter that the endpoint has not read.</exception>
    public void RefuseUnread()
    {
        if (_query.Select(p => p.Key).Except(_read).Concat(body.Unread()).Distinct().ToList() is { Count: > 0 } unread)
            throw Invalid($"this endpoint does not support {string.Join(", ", unread)}");
    }

    private List<ByteString> Values(string name)
    {
        _read.Add(name);
        return [.. _query[name]];
    }

    // ---- PD

    /// <summary>Returns PD's members. The header has the cluster's id.</summary>
    public Task<GetMembersResponse> MembersAsync() => _members ??= new PdMembers(Actors).AskAsync(Time);

    public async Task<RequestHeader> HeaderAsync() => new() { ClusterId = (await MembersAsync()).Header.ClusterId };

    /// <summary>Sends PD a request that changes nothing.</summary>
    /// <exception cref="RpcException">PD refuses the request, or does not respond.</exception>
    public async Task<T> AskAsync<T>(IPdRequest request)
        where T : IPdResponse
    {
        request.Header = await HeaderAsync();
        var response = await Actors.AskPdAsync<T>(request, Time);
        return response.Header.Error switch
        {
            null => response,
            { Type: ErrorType.NotBootstrapped } error => throw RpcErrors.Unavailable(error.Message),
            { Type: ErrorType.EntryNotFound or ErrorType.RegionNotFound } error => throw NotFound(error.Message),
            var error => throw Invalid(error.Message),
        };
    }

    /// <summary>Sends PD a change, unless the endpoint has left a parameter unread.</summary>
    /// <inheritdoc cref="AskAsync"/>
    public Task<T> ChangeAsync<T>(IPdRequest request)
        where T : IPdResponse
    {
        RefuseUnread();
        return AskAsync<T>(request);
    }

    /// <summary>
    /// Like <see cref="ChangeAsync"/>, but returns the response of an endpoint that has nothing else to say.
    /// </summary>
    public async Task<object?> ConfirmAsync<T>(IPdRequest request)
        where T : IPdResponse
    {
        await ChangeAsync<T>(request);
        return PdEndpoints.Done;
    }
}
