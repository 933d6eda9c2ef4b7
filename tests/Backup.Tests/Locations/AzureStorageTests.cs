using TiKvActors.Backup.Locations;
using TiKvActors.Client;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>The errors of locations in Azure. ObjectStoreTests has a real server.</summary>
public sealed class AzureStorageTests : IAsyncLifetime
{
    private const string Key = "SecretOfTheTest0";

    // Both APIs report errors with a status and in XML.
    private readonly FailingS3Server _server = new();

    public async ValueTask InitializeAsync() => await _server.StartAsync();

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Theory]
    [InlineData("azure://backups/shop")]
    [InlineData("azure://backups/shop?account=ada&sig=secret")]
    [InlineData("azure://ada:secret@backups/shop?account=ada")]
    [InlineData("azure://backups/shop?account=secret.example.com/")]
    [InlineData("azure://backups/shop?account=ada&endpoint=https://host%3Fsig=secret")]
    public void Malformed_location_is_refused_without_quoting_it(string url) =>
        Assert.DoesNotContain("secret", Assert.Throws<InvalidRequestException>(() => BackupLocation.Open(url)).Message);

    [Theory]
    [InlineData(S3Fault.Forbidden, "403", 1)]
    [InlineData(S3Fault.NoSuchBucket, "404", 1)]
    [InlineData(S3Fault.SlowDown, "503", 8)]
    [InlineData(S3Fault.BadGateway, "502", 8)]
    [InlineData(S3Fault.LostAnswer, "", 8)]
    public async Task Lasting_error_names_the_file_and_no_credentials(S3Fault fault, string expected, int attempts)
    {
        _server.FaultOf = _ => fault;
        using var storage = Open(Key);

        var failure = await Assert.ThrowsAsync<BackupException>(() => storage.ReadAsync("b/file", default));

        Assert.StartsWith($"cannot read azure://bucket/shop/b/file: {expected}", failure.Message);
        Assert.DoesNotContain("SharedKey", failure.ToString());
        Assert.InRange(_server.Requests, attempts, fault == S3Fault.LostAnswer ? int.MaxValue : attempts);
    }

    [Theory]
    [InlineData("", "without https, needs AZURE_STORAGE_KEY")]
    [InlineData("not Base64!", "AZURE_STORAGE_KEY is not an account's key")]
    public async Task Unusable_credentials_are_explained(string key, string expected)
    {
        using var storage = Open(key);
        var failure = await Assert.ThrowsAsync<BackupException>(() => storage.ListFoldersAsync(default));
        Assert.Contains(expected, failure.Message);
    }

    private AzureStorage Open(string key) =>
        new($"azure://bucket/shop?account=ada&endpoint={_server.Url}", key) { FirstPause = TimeSpan.Zero };
}
