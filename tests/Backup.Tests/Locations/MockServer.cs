using System.Net;
using System.Text;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>An HTTP server on loopback that stands in for a cloud's service.</summary>
internal abstract class MockServer : IAsyncDisposable
{
    private readonly WebApplication _app;

    protected MockServer()
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0));
        _app = builder.Build();
        _app.Run(ServeAsync);
    }

    public string Url => _app.Urls.Single();

    /// <summary>The time between the headers of a response and its body.</summary>
    public TimeSpan BodyDelay { get; set; }

    /// <summary>Returns an environment in which a process handles sockets as a node with one core does.</summary>
    public static Dictionary<string, string> SocketsOfANode() =>
        new()
        {
            ["DOTNET_SYSTEM_NET_SOCKETS_INLINE_COMPLETIONS"] = "1",
            ["DOTNET_SYSTEM_NET_SOCKETS_THREAD_COUNT"] = "1",
        };

    public Task StartAsync() => _app.StartAsync();

    public ValueTask DisposeAsync() => _app.DisposeAsync();

    protected static byte[] Xml(string element) =>
        Encoding.UTF8.GetBytes($"<?xml version=\"1.0\" encoding=\"UTF-8\"?>{element}");

    protected static (int, byte[]) Error(int status, string code, string details = "") =>
        (status, Xml($"<Error><Code>{code}</Code><Message>refused</Message>{details}</Error>"));

    protected abstract Task ServeAsync(HttpContext context);

    protected async Task RespondAsync(HttpResponse response, int status, byte[] body)
    {
        response.StatusCode = status;
        response.ContentLength = body.Length;
        await response.Body.FlushAsync();
        await Task.Delay(BodyDelay);
        await response.Body.WriteAsync(body);
    }
}
