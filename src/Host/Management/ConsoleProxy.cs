using System.Net;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Node.Web;
using Yarp.ReverseProxy.Forwarder;

namespace TiKvActors.Host.Management;

/// <summary>
/// Lets a browser on this machine use a management port that requires a client certificate. Other users of the machine
/// can reach the proxy, too, so it serves only the browser that has opened <see cref="Url"/>.
/// </summary>
internal sealed class ConsoleProxy : IAsyncDisposable
{
    private const string TokenParameter = "token";

    /// <summary>HTTP/2 has a lower limit for the length of a URL.</summary>
    private static readonly ForwarderRequestConfig _http1 = new() { Version = HttpVersion.Version11 };

    private readonly string _session = NewSecret();
    private readonly WebApplication _web;
    private readonly Uri _target;
    private readonly HttpMessageInvoker _client;

    /// <summary>Null once it has been used. Other users may see it in the browser's command line.</summary>
    private string? _token = NewSecret();

    private ConsoleProxy(WebApplication web, Uri target, HttpMessageInvoker client)
    {
        _web = web;
        _target = target;
        _client = client;
    }

    /// <summary>
    /// The address to open. It works once, and gives the browser a cookie that lasts as long as the proxy.
    /// </summary>
    public string Url { get; private set; } = "";

    /// <param name="client">Connects to the target. The caller disposes of it.</param>
    /// <param name="port">The port on the loopback address; 0 for any.</param>
    /// <exception cref="IOException">The port cannot be used.</exception>
    public static async Task<ConsoleProxy> StartAsync(Uri target, HttpMessageInvoker client, int port)
    {
        var builder = ManagementServer.NewBuilder();
        builder.Services.AddHttpForwarder();
        builder.Listen($"{IPAddress.Loopback}", port, "the host", "--port", _ => { });
        var web = builder.Build();
        var proxy = new ConsoleProxy(web, target, client);
        web.Use(new CrossSiteGuard([]).CheckAsync);
        web.Run(proxy.HandleAsync);
        await web.StartAsync($"{IPAddress.Loopback}", port, "--port");
        proxy.Url = $"{web.Urls.Single()}/?{TokenParameter}={proxy._token}";
        return proxy;
    }

    public async ValueTask DisposeAsync()
    {
        await _web.StopAsync();
        await _web.DisposeAsync();
    }

    private static string NewSecret() => RandomNumberGenerator.GetHexString(32, lowercase: true);

    private static bool Matches(string? given, string? secret) =>
        given is not null
        && secret is not null
        && CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(given), Encoding.UTF8.GetBytes(secret));

    private async Task HandleAsync(HttpContext http)
    {
        // Browsers share cookies between the ports of a host.
        var cookie = $"tkv-console-{http.Connection.LocalPort}";
        var hasSession = Matches(http.Request.Cookies[cookie], _session);
        var token = http.Request.Query[TokenParameter];
        if (
            token.Count > 0
            && (hasSession || (Matches(token, _token) && Interlocked.Exchange(ref _token, null) is not null))
        )
        {
            http.Response.Cookies.Append(
                cookie,
                _session,
                new CookieOptions { HttpOnly = true, SameSite = SameSiteMode.Lax }
            );
            http.Response.Redirect("/");
        }
        else if (hasSession)
        {
            await ForwardAsync(http);
        }
        else
        {
            await Results
                .Text(
                    "open the address that tkv console has printed; "
                        + "it works once, so run the command again for another browser\n",
                    statusCode: StatusCodes.Status403Forbidden
                )
                .ExecuteAsync(http);
        }
    }

    private async Task ForwardAsync(HttpContext http)
    {
        // The origin has been checked, and would be foreign to the node.
        http.Request.Headers.Remove("Origin");
        http.Request.Headers.Remove("Cookie");
        var error = await http
            .RequestServices.GetRequiredService<IHttpForwarder>()
            .SendAsync(http, $"{_target}", _client, _http1);
        if (error != ForwarderError.None && !http.Response.HasStarted)
            await Results
                .Text($"{_target.Authority} does not respond.\n", statusCode: StatusCodes.Status502BadGateway)
                .ExecuteAsync(http);
    }
}
