using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>
/// Signs in with named profiles, whose keys and tokens the test writes. All services are one mock, and the SDK may not
/// ask for the machine's role.
/// </summary>
public sealed class AwsProfileTests : IAsyncLifetime
{
    private const string RoleKey = "ASIAOFTHEROLE";
    private const string Role = "arn:aws:iam::111122223333:role/backups";

    private readonly TemporaryDirectory _home = new();
    private readonly Services _services = new() { BodyDelay = TimeSpan.FromMilliseconds(200) };

    public async ValueTask InitializeAsync() => await _services.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await _services.DisposeAsync();
        _home.Dispose();
    }

    [Theory]
    [InlineData("role")]
    [InlineData("web")]
    [InlineData("sso")]
    public async Task Profile_signs_in_without_blocking_the_thread_that_polls_sockets(string profile) =>
        Assert.Contains("has no backups", await ListAsync(profile, exitCode: 0));

    [Theory]
    [InlineData("role")]
    [InlineData("web")]
    public async Task Refused_sign_in_names_its_cause(string profile)
    {
        _services.Refuses = true;
        Assert.Matches("cannot list s3://bucket: .*the role doesn't trust you", await ListAsync(profile, exitCode: 1));
    }

    private async Task<string> ListAsync(string profile, int exitCode)
    {
        Needs.Unix("a home directory that a variable names");
        await WriteProfilesAsync();
        var environment = MockServer.SocketsOfANode();
        environment["HOME"] = _home.Path;
        environment["AWS_CONFIG_FILE"] = _home.File(".aws/config");
        environment["AWS_PROFILE"] = profile;
        environment["AWS_ACCESS_KEY_ID"] = "";
        environment["AWS_REGION"] = "eu-west-1";
        environment["AWS_ENDPOINT_URL"] = _services.Url;
        environment["AWS_EC2_METADATA_DISABLED"] = "true";
        await using var command = new TkvProcess($"backup list s3://bucket?endpoint={_services.Url}", environment);
        Assert.True(await command.ExitAsync() == exitCode, command.Output);
        return command.Output;
    }

    private async Task WriteProfilesAsync()
    {
        var cache = Directory.CreateDirectory(_home.File(".aws/sso/cache")).FullName;
        await File.WriteAllTextAsync(_home.File("token"), "TokenOfThePod");
        // The token has expired, so that the SDK must also renew it.
        await File.WriteAllTextAsync(
            Path.Combine(cache, $"{Convert.ToHexStringLower(SHA1.HashData("company"u8))}.json"),
            $$"""
            {
              "startUrl": "{{_services.Url}}", "region": "eu-west-1", "accessToken": "old", "expiresAt": "2020-01-01T00:00:00Z",
              "refreshToken": "refresh", "clientId": "id", "clientSecret": "secret", "registrationExpiresAt": "2999-01-01T00:00:00Z"
            }
            """
        );
        await File.WriteAllTextAsync(
            _home.File(".aws/config"),
            $"""
            [profile keys]
            aws_access_key_id = AKIAOFTHETEST
            aws_secret_access_key = secret
            [profile role]
            role_arn = {Role}
            source_profile = keys
            [profile web]
            role_arn = {Role}
            web_identity_token_file = {_home.File("token")}
            [profile sso]
            sso_session = company
            sso_account_id = 111122223333
            sso_role_name = backups
            [sso-session company]
            sso_start_url = {_services.Url}
            sso_region = eu-west-1
            """
        );
    }

    /// <summary>STS, SSO, and an empty bucket that only the role may list.</summary>
    private sealed class Services : MockServer
    {
        public bool Refuses { get; set; }

        protected override async Task ServeAsync(HttpContext context)
        {
            var request = context.Request;
            var expiry = DateTimeOffset.UtcNow.AddHours(1);
            var action = request.HasFormContentType ? $"{(await request.ReadFormAsync())["Action"]}" : "";
            var (status, body) = request.Path.Value switch
            {
                _ when Refuses => (
                    403,
                    Xml(
                        "<ErrorResponse><Error><Code>AccessDenied</Code><Message>the role doesn't trust you</Message></Error></ErrorResponse>"
                    )
                ),
                "/" => (
                    200,
                    Xml(
                        $"<{action}Response><{action}Result><Credentials><AccessKeyId>{RoleKey}</AccessKeyId>"
                            + "<SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken>"
                            + $"<Expiration>{expiry:O}</Expiration></Credentials></{action}Result></{action}Response>"
                    )
                ),
                "/token" => Json("""{"accessToken": "new", "expiresIn": 3600, "refreshToken": "refresh"}"""),
                "/federation/credentials" => Json(
                    $$"""
                    {"roleCredentials": {
                      "accessKeyId": "{{RoleKey}}", "secretAccessKey": "secret", "sessionToken": "session",
                      "expiration": {{expiry.ToUnixTimeMilliseconds()}}
                    } }
                    """
                ),
                _ when $"{request.Headers.Authorization}".Contains(RoleKey) => (
                    200,
                    Xml("<ListBucketResult></ListBucketResult>")
                ),
                _ => Error(403, "AccessDenied"),
            };
            await RespondAsync(context.Response, status, body);
        }

        private static (int, byte[]) Json(string text) => (200, Encoding.UTF8.GetBytes(text));
    }
}
