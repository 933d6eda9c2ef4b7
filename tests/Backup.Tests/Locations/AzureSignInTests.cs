using Azure.Core;
using Azure.Core.Pipeline;
using Azure.Identity;
using TiKvActors.Backup.Locations;

namespace TiKvActors.Backup.Tests.Locations;

public sealed class AzureSignInTests
{
    [Fact]
    public async Task Failed_sign_in_names_its_cause()
    {
        var options = new ClientSecretCredentialOptions
        {
            AuthorityHost = new Uri("https://127.0.0.1:1"),
            DisableInstanceDiscovery = true,
            Transport = new HttpClientTransport(new UntrustedServer()),
            Retry = { MaxRetries = 0 },
        };
        var credential = new ClientSecretCredential("tenant", "client", "SecretOfTheTest", options);

        var failure = await Assert.ThrowsAsync<AuthenticationFailedException>(async () =>
            await credential.GetTokenAsync(new TokenRequestContext(["storage/.default"]))
        );

        Assert.Matches(
            "^ClientSecretCredential authentication failed: .*UntrustedRoot$",
            AzureStorage.Explain(failure)
        );
    }

    [Fact]
    public void Missing_credentials_say_what_each_source_lacks() =>
        Assert.EndsWith(
            "No token. - The identity is not assigned",
            AzureStorage.Explain(new CredentialUnavailableException("No token.\n- The identity is not assigned"))
        );

    private sealed class UntrustedServer : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        ) => throw new HttpRequestException("No connection, see inner exception.", new IOException("UntrustedRoot"));
    }
}
