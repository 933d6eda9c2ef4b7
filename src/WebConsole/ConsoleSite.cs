using Microsoft.AspNetCore.Components;
using Microsoft.AspNetCore.Components.Web;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client;
using TiKvActors.WebConsole.Actions;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Pages;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole;

/// <summary>
/// Answers the HTTP requests of the management console. The caller checks their Host and Origin. Thread-safe.
/// </summary>
public sealed class ConsoleSite(ConsoleOptions options)
{
    /// <summary>
    /// No script but the console's own can run, even if a key or value were to get into a page as markup.
    /// </summary>
    private const string ContentPolicy =
        "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; base-uri 'self'; "
        + "form-action 'self'; frame-ancestors 'none'";

    private static readonly TimeSpan _pageTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan _actionTimeout = TimeSpan.FromSeconds(10);

    private static readonly Dictionary<string, Type> _pages = new()
    {
        [""] = typeof(OverviewPage),
        ["application"] = typeof(ApplicationPage),
        ["cluster"] = typeof(ClusterPage),
        ["stores"] = typeof(StoresPage),
        ["regions"] = typeof(RegionsPage),
        ["region"] = typeof(RegionPage),
        ["heat"] = typeof(HeatPage),
        ["transactions"] = typeof(TransactionsPage),
        ["backups"] = typeof(BackupsPage),
        ["data"] = typeof(DataPage),
        ["tables"] = typeof(TablesPage),
        ["table"] = typeof(TablePage),
        ["queues"] = typeof(QueuesPage),
        ["queue"] = typeof(QueuePage),
        ["job"] = typeof(JobPage),
        ["journal"] = typeof(JournalPage),
        ["entity"] = typeof(EntityPage),
        ["entry"] = typeof(EntryPage),
        ["projections"] = typeof(ProjectionsPage),
        ["key"] = typeof(KeyPage),
        ["watch"] = typeof(WatchPage),
        ["access"] = typeof(AccessPage),
        ["events"] = typeof(EventsPage),
        ["settings"] = typeof(SettingsPage),
    };

    private readonly ClusterCache _cache = new();

    public async Task HandleAsync(HttpContext http)
    {
        var headers = http.Response.Headers;
        headers.ContentSecurityPolicy = ContentPolicy;
        headers.XContentTypeOptions = "nosniff";
        headers.CacheControl = "no-store";
        // The navigation needs the options even on an error page.
        http.Features.Set(options);
        try
        {
            await RouteAsync(http);
        }
        catch (Exception e) when (!http.RequestAborted.IsCancellationRequested && !http.Response.HasStarted)
        {
            await FailAsync(http, e);
        }
    }

    private async Task RouteAsync(HttpContext http)
    {
        var path = ConsoleRequest.PathOf(http.Request);
        if (path.StartsWith(EmbeddedFiles.Prefix, StringComparison.Ordinal))
        {
            RequireMethod(http, HttpMethods.Get);
            await EmbeddedFiles.ServeAsync(http, path[EmbeddedFiles.Prefix.Length..]);
        }
        else if (path.StartsWith(ActionCatalog.Prefix, StringComparison.Ordinal))
        {
            RequireMethod(http, HttpMethods.Get, HttpMethods.Post);
            await ActAsync(http, path[ActionCatalog.Prefix.Length..]);
        }
        else
        {
            var page = _pages.GetValueOrDefault(path)
                ?? throw HttpErrorException.NotFound($"There is no page /{path}.");
            RequireMethod(http, HttpMethods.Get);
            await using var consoleRequest = NewVisit(http, _pageTimeout);
            await RenderAsync(http, page, new() { [nameof(ConsoleRequest)] = consoleRequest });
        }
    }

    private async Task ActAsync(HttpContext http, string name)
    {
        if (http.Request is { ContentLength: > 0 } or { Headers.TransferEncoding.Count: > 0 })
            throw new HttpErrorException("An action takes its parameters from the URL, and no body.");
        await using var consoleRequest = NewVisit(http, _actionTimeout);
        var change = await ActionCatalog.PrepareAsync(name, consoleRequest);
        var isConfirmed = HttpMethods.IsPost(http.Request.Method);
        var asksAgain = isConfirmed && !ShownWarnings.Cover(consoleRequest.Query, change);
        if (asksAgain)
            http.Response.StatusCode = StatusCodes.Status409Conflict;
        var outcome = isConfirmed && !asksAgain ? await ApplyAsync(change, http) : null;
        await RenderAsync(
            http,
            typeof(ActionPage),
            new()
            {
                [nameof(ConsoleRequest)] = consoleRequest,
                [nameof(ActionPage.Change)] = change,
                [nameof(ActionPage.Outcome)] = outcome,
                [nameof(ActionPage.AsksAgain)] = asksAgain,
            }
        );
    }

    /// <summary>Makes a change and records its outcome, even if the browser has gone meanwhile.</summary>
    private async Task<string> ApplyAsync(ConsoleAction change, HttpContext http)
    {
        try
        {
            var outcome = await change.ApplyAsync();
            _cache.Queues.Reset();
            options.RecordAction(http, change.Title, "done in the console");
            return outcome;
        }
        catch (TikvException e)
        {
            // The error's text may contain keys.
            options.RecordAction(
                http,
                change.Title,
                e is UndeterminedException ? "its outcome is unknown" : "failed in the console"
            );
            throw;
        }
    }

    /// <summary>
    /// A console request uses the certificate of its process, so its options must not allow more than its user may do.
    /// </summary>
    private ConsoleRequest NewVisit(HttpContext http, TimeSpan timeout) =>
        new(
            http,
            new Query(http.Request.Query),
            options.IsAdmin(http)
                ? options
                : options with
                {
                    AllowsChanges = false,
                    ReadsData = false,
                    WritesData = false,
                    IsRestricted = true,
                },
            _cache,
            timeout
        );

    private async Task FailAsync(HttpContext http, Exception failure)
    {
        http.Response.StatusCode = failure switch
        {
            HttpErrorException refusal => refusal.Status,
            InvalidRequestException => StatusCodes.Status400BadRequest,
            PermissionDeniedException => StatusCodes.Status403Forbidden,
            ServerErrorException or TxnRetryableException => StatusCodes.Status409Conflict,
            TikvException => StatusCodes.Status503ServiceUnavailable,
            _ => StatusCodes.Status500InternalServerError,
        };
        var reason = Format.Sentence((failure as ServerErrorException)?.Reason ?? failure.Message);
        if (failure is not (HttpErrorException or TikvException))
        {
            options.ReportBug(failure);
            reason = "The console has failed. This is a bug, and the log has the details.";
        }

        if (http.Request.GetTypedHeaders().Accept.Any(type => type.MediaType == "text/html"))
        {
            await RenderAsync(
                http,
                typeof(ErrorPage),
                new() { [nameof(ErrorPage.Status)] = http.Response.StatusCode, [nameof(ErrorPage.Reason)] = reason }
            );
        }
        else
        {
            http.Response.ContentType = "text/plain; charset=utf-8";
            await http.Response.WriteAsync(reason + "\n", http.RequestAborted);
        }
    }

    private static void RequireMethod(HttpContext http, params string[] allowed)
    {
        if (allowed.Contains(http.Request.Method))
            return;
        http.Response.Headers.Allow = string.Join(", ", allowed);
        throw new HttpErrorException(
            $"Use {string.Join(" or ", allowed)} here.",
            StatusCodes.Status405MethodNotAllowed
        );
    }

    private static async Task RenderAsync(HttpContext http, Type page, Dictionary<string, object?> parameters)
    {
        RenderFragment content = builder =>
        {
            builder.OpenComponent(0, page);
            builder.AddMultipleAttributes(1, parameters!);
            builder.CloseComponent();
        };
        var root = ParameterView.FromDictionary(
            new Dictionary<string, object?>
            {
                [nameof(CascadingValue<>.Value)] = http.Request,
                [nameof(CascadingValue<>.IsFixed)] = true,
                [nameof(CascadingValue<>.ChildContent)] = content,
            }
        );
        await using var renderer = new HtmlRenderer(http.RequestServices, NullLoggerFactory.Instance);
        var html = await renderer.Dispatcher.InvokeAsync(async () =>
            (await renderer.RenderComponentAsync<CascadingValue<HttpRequest>>(root)).ToHtmlString()
        );
        http.Response.ContentType = "text/html; charset=utf-8";
        await http.Response.WriteAsync(html, http.RequestAborted);
    }
}
