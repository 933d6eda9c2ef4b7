namespace TiKvActors.Backup.Locations;

/// <summary>
/// Reads the whole of each response, and hands it to a cloud's SDK on the thread pool. The SDKs read some bodies
/// synchronously, on the thread that received the headers. In a node, that thread polls the sockets: it would wait for
/// itself, and the node would stop answering.
/// </summary>
internal sealed class BufferingHandler(HttpMessageHandler inner) : DelegatingHandler(inner)
{
    /// <summary>Returns a client that leaves redirects to the SDK.</summary>
    public static HttpClient CreateClient()
    {
        var sockets = new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseCookies = false,
            // The addresses of the services change.
            PooledConnectionLifetime = TimeSpan.FromMinutes(5),
        };
        return new HttpClient(new BufferingHandler(sockets));
    }

    protected override async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request,
        CancellationToken cancellationToken
    )
    {
        try
        {
            var response = await base.SendAsync(request, cancellationToken);
            await response.Content.LoadIntoBufferAsync(cancellationToken);
            return response;
        }
        finally
        {
            await Task.Yield();
        }
    }
}
