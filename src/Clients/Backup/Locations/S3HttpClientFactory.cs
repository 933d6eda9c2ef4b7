using Amazon.Runtime;

namespace TiKvActors.Backup.Locations;

/// <summary>Gives the AWS SDK clients with a <see cref="BufferingHandler"/>.</summary>
internal sealed class S3HttpClientFactory : HttpClientFactory
{
    public override HttpClient CreateHttpClient(IClientConfig clientConfig) => BufferingHandler.CreateClient();

    /// <summary>Lets all locations share their connections.</summary>
    public override string GetConfigUniqueString(IClientConfig clientConfig) => nameof(S3HttpClientFactory);
}
