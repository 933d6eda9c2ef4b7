using Microsoft.AspNetCore.Http;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// The context of one HTTP request. It has clients of its own, so an idle console holds no connection, and always uses
/// the current certificate. Not thread-safe.
/// </summary>
public sealed class ConsoleRequest : IAsyncDisposable
{
    private const int ScanPagePairs = 16;

    private readonly Dictionary<(string? Keyspace, bool ScansValues), TikvClient> _clients = [];
    private readonly ClusterCache _cache;
    private readonly TimeSpan _timeout;
    private TikvClientOptions? _clientOptions;

    /// <param name="timeout">The timeout of each call.</param>
    internal ConsoleRequest(HttpContext http, Query query, ConsoleOptions options, ClusterCache cache, TimeSpan timeout)
    {
        Http = http;
        Query = query;
        Options = options;
        _cache = cache;
        _timeout = timeout;
    }

    internal HttpContext Http { get; }

    internal Query Query { get; }

    internal ConsoleOptions Options { get; }

    internal CancellationToken Cancellation => Http.RequestAborted;

    /// <summary>Whether console.js is reading a page again that the user already has open.</summary>
    internal bool IsRefresh => Http.Request.Headers.ContainsKey("X-Refresh");

    internal AdminApi Admin => Client().Admin;

    /// <exception cref="HttpErrorException">There is none.</exception>
    internal IApplicationSystem Application =>
        Options.Application ?? throw HttpErrorException.NotFound("This console runs in no application with actors.");

    /// <summary>The report that <see cref="ReadReportAsync"/> has read; empty before that.</summary>
    internal ClusterReport Report { get; private set; } = new();

    /// <summary>The report of an earlier request; null if none.</summary>
    internal ClusterReport? EarlierReport => _cache.Report;

    internal UserKeyConverter Keys => _cache.Keys;

    private TikvClientOptions ClientOptions => _clientOptions ??= Options.Client();

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients.Values)
            await client.DisposeAsync();
    }

    /// <summary>Returns this page's URL with some parameters changed.</summary>
    internal string UrlWith(params (string Name, object? Value)[] changes) => Query.With(PathOf(Http.Request), changes);

    /// <summary>Returns the path of a request as links have it: relative to the console's own.</summary>
    internal static string PathOf(HttpRequest request) => request.Path.Value is ['/', .. var rest] ? rest : "";

    /// <param name="scansValues">If true, scans have small pages, because a value can have megabytes.</param>
    internal TikvClient Client(string? keyspace = null, bool scansValues = true)
    {
        if (_clients.TryGetValue((keyspace, scansValues), out var client))
            return client;
        return _clients[(keyspace, scansValues)] = new TikvClient(
            ClientOptions with
            {
                Keyspace = keyspace,
                CallTimeout = _timeout,
                ConnectTimeout = _timeout,
                ScanPagePairs = scansValues ? ScanPagePairs : ClientOptions.ScanPagePairs,
            }
        );
    }

    /// <inheritdoc cref="ConsoleWatches.Read"/>
    internal ConsoleWatchState Watch(UserKey prefix) => _cache.Views.Read(prefix, ClientOptions, IsRefresh);

    /// <summary>Reads <see cref="Report"/>, and brings <see cref="Keys"/> up to date if PD responds.</summary>
    /// <exception cref="TikvException">No node responds.</exception>
    internal async Task ReadReportAsync(NodeReportRequest? parts = null)
    {
        await ChooseEndpointAsync();
        _cache.Report = Report = await Admin.Monitoring.GetReportAsync(parts, Cancellation);
        if (Report.Identity is not { } identity)
            return;
        var options = ClientOptions;
        TikvClient Connect(string? keyspace) => new(options with { Keyspace = keyspace });
        await _cache.Queues.AddToAsync(Report, Connect, QueueCheck.ShortWait, Options.ReadsData, Cancellation);
        var keyspaces =
            identity.ApiVersion == Protocol.Kvrpcpb.APIVersion.V2
                ? (await AskPdAsync(admin => admin.Keyspaces.ListAsync(Cancellation))).Value
                : [];
        if (keyspaces is not null)
            _cache.Keys = new UserKeyConverter(identity.ApiVersion, identity.KeyKind, keyspaces, options.Keyspace);
    }

    /// <summary>Makes a call that needs PD, unless the report has already found PD unavailable.</summary>
    internal async Task<FetchResult<T>> AskPdAsync<T>(Func<AdminApi, Task<T>> call)
        where T : class
    {
        if (Report.PdError.Length > 0)
            return new(null, "PD does not respond.");
        try
        {
            return new(await call(Admin), null);
        }
        catch (TikvException e)
        {
            return new(null, Format.Sentence(e.Message));
        }
    }

    /// <summary>Refuses the request if PD is unavailable.</summary>
    /// <param name="what">What the request is for, such as "Reading keys".</param>
    internal void RequirePd(string what)
    {
        if (Report.PdError.Length > 0)
            throw new HttpErrorException(
                $"{what} needs PD, which does not respond.",
                StatusCodes.Status503ServiceUnavailable
            );
    }

    /// <summary>Reads the report for a page that shows values.</summary>
    /// <exception cref="HttpErrorException">The console may not read data, or PD is unavailable.</exception>
    internal async Task BeginReadingDataAsync()
    {
        if (!Options.ReadsData)
            throw new HttpErrorException(
                Options.DeniedMessage($"This console shows no data ({Options.DataOption} = off)."),
                StatusCodes.Status403Forbidden
            );
        await ReadReportAsync();
        RequirePd("Reading keys");
    }

    /// <returns>The regions. With an error, the value is the last list that PD gave, if there is one.</returns>
    internal async Task<FetchResult<RegionList>> ListRegionsAsync()
    {
        if (_cache.Regions is { IsFresh: true } fresh)
            return new(fresh, null);
        var response = await AskPdAsync(admin => RegionList.ReadAsync(admin, Cancellation));
        return response with { Value = _cache.Regions = response.Value ?? _cache.Regions };
    }

    /// <summary>
    /// Keeps only the endpoint that responds first. Each new client would otherwise spend its timeout on a dead one.
    /// </summary>
    private async Task ChooseEndpointAsync()
    {
        var options = ClientOptions;
        var endpoints = options.Endpoints.Split(',');
        if (endpoints.Length == 1)
            return;
        using var end = CancellationTokenSource.CreateLinkedTokenSource(Cancellation);
        await Task.WhenAll(endpoints.Select(AskAsync));

        async Task AskAsync(string endpoint)
        {
            try
            {
                await using var client = new TikvClient(options with { Endpoints = endpoint, CallTimeout = _timeout });
                await client.Admin.Nodes.ListAsync(end.Token);
                Interlocked.CompareExchange(ref _clientOptions, options with { Endpoints = endpoint }, options);
                await end.CancelAsync();
            }
            catch (Exception e) when (e is TikvException or OperationCanceledException)
            {
                // If all endpoints fail, the request for the report says why.
            }
        }
    }
}
