using Amazon;
using Amazon.Runtime;

namespace TiKvActors.Backup.Locations;

/// <summary>Gives the AWS SDK clients with a <see cref="BufferingHandler"/>.</summary>
internal sealed class S3HttpClientFactory : HttpClientFactory
{
    /// <summary>
    /// The SDK's clients for roles and SSO take the factory of the process. An application's own clients do too, so it
    /// is set only where sockets run their callbacks on the thread that polls them.
    /// </summary>
    static S3HttpClientFactory()
    {
        if (Environment.GetEnvironmentVariable("DOTNET_SYSTEM_NET_SOCKETS_INLINE_COMPLETIONS") == "1")
            AWSConfigs.HttpClientFactory ??= new S3HttpClientFactory();
    }

    public override HttpClient CreateHttpClient(IClientConfig clientConfig) => BufferingHandler.CreateClient();

    /// <summary>Lets all locations share their connections.</summary>
    public override string GetConfigUniqueString(IClientConfig clientConfig) => nameof(S3HttpClientFactory);
}
