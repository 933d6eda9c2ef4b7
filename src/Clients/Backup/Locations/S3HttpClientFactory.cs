using Amazon.Runtime;

namespace TiKvActors.Backup.Locations;

/// <summary>
/// Creates HTTP clients that keep the AWS SDK from blocking. The SDK reads XML bodies synchronously and without a
/// timeout, on the thread that received the headers. In a node, that thread polls all sockets: it would wait for
/// itself, and the node would stop answering.
/// </summary>
internal sealed class S3HttpClientFactory : HttpClientFactory
{
    public override HttpClient CreateHttpClient(IClientConfig clientConfig) =>
        new(new BufferingHandler { InnerHandler = new SocketsHttpHandler { AllowAutoRedirect = false } })
        {
            Timeout = Timeout.InfiniteTimeSpan,
        };

    /// <summary>Lets all locations share their connections.</summary>
    public override string GetConfigUniqueString(IClientConfig clientConfig) => nameof(S3HttpClientFactory);

    private sealed class BufferingHandler : DelegatingHandler
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        )
        {
            var response = await base.SendAsync(request, cancellationToken);
            // The SDK leaves the body of a file to its caller.
            var isFile =
                response.IsSuccessStatusCode
                && request.Method == HttpMethod.Get
                && request.RequestUri!.Query.Length == 0;
            if (!isFile)
                await response.Content.LoadIntoBufferAsync(cancellationToken);
            await Task.Yield();
            return response;
        }
    }
}
