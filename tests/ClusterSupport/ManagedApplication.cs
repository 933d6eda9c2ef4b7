using System.Net;
using System.Security.Claims;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Hosting;

namespace TiKvActors.ClusterSupport;

/// <summary>
/// A web application with the management endpoints at <c>/tikv</c>, where the user admin may change everything, and at
/// <c>/plain</c>, where nobody may see values or make changes. The header <c>User</c> names another user than admin.
/// </summary>
internal sealed class ManagedApplication : IAsyncDisposable
{
    private readonly TestApplication _application = new();
    private readonly HttpClient _http = new();
    private readonly WebApplication _web;

    private ManagedApplication(Action<IServiceCollection> add)
    {
        var builder = WebApplication.CreateSlimBuilder(["--urls", "http://127.0.0.1:0"]);
        builder.Logging.ClearProviders().AddProvider(_application);
        builder.Services.AddAuthorizationBuilder().AddPolicy("admins", policy => policy.RequireUserName("admin"));
        add(builder.Services);
        _web = builder.Build();
        _web.Use(
            (http, next) =>
            {
                var name = http.Request.Headers["User"].FirstOrDefault() ?? "admin";
                http.User = new ClaimsPrincipal(new ClaimsIdentity([new Claim(ClaimTypes.Name, name)], "header"));
                return next(http);
            }
        );
        _web.MapTikvManagement("/tikv", options =>
            {
                options.AllowChanges = true;
                options.Data = TikvDataAccess.Write;
                options.AdminPolicy = "admins";
            })
            .AllowAnonymous();
        _web.MapTikvManagement("/plain", options =>
            {
                options.Data = TikvDataAccess.Off;
                options.AllowAnonymousProbes = true;
            })
            .AllowAnonymous();
    }

    public IServiceProvider Services => _web.Services;

    public string Url => _web.Urls.Single();

    /// <summary>The audit's messages in the application's log.</summary>
    public List<(string Category, string Text)> Audit =>
        [.. _application.Log.Where(entry => entry.Id == 910).Select(entry => (entry.Category, entry.Text))];

    public static async Task<ManagedApplication> StartAsync(Action<IServiceCollection> add)
    {
        var application = new ManagedApplication(add);
        await application._web.StartAsync();
        return application;
    }

    /// <param name="request">The method and the URL, such as "GET /tikv/stores".</param>
    public async Task<(int Status, string Body)> SendAsync(string request, string user = "admin")
    {
        var parts = request.Split(' ', 2);
        using var message = new HttpRequestMessage(new HttpMethod(parts[0]), Url + parts[1]);
        message.Headers.Add("User", user);
        message.Headers.Add("Accept", "text/html");
        using var response = await _http.SendAsync(message);
        return ((int)response.StatusCode, await response.Content.ReadAsStringAsync());
    }

    /// <summary>Checks the status of a response, and that its body has a text once its entities are decoded.</summary>
    /// <returns>The body as it was sent.</returns>
    public async Task<string> ExpectAsync(string request, int status, string text, string user = "admin")
    {
        var (actual, body) = await SendAsync(request, user);
        Assert.True(
            actual == status && WebUtility.HtmlDecode(body).Contains(text),
            $"{request}: expected {status} with \"{text}\", but got {actual}:\n{body}"
        );
        return body;
    }

    /// <summary>Checks what the dialog of an action announces, and confirms it.</summary>
    public async Task ConfirmAsync(string action, string announcement)
    {
        var dialog = await ExpectAsync($"GET /tikv/actions/{action}", 200, announcement);
        var target = Regex.Match(dialog, "method=\"post\" action=\"([^\"]+)\"").Groups[1].Value;
        await ExpectAsync($"POST /tikv/{WebUtility.HtmlDecode(target)}", 200, ">Done<");
    }

    public async ValueTask DisposeAsync()
    {
        _http.Dispose();
        await _web.StopAsync();
        await _web.DisposeAsync();
        _application.Dispose();
    }
}
