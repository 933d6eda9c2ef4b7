using System.Collections.Concurrent;
using Amazon.Runtime;
using TiKvActors.Backup.Locations;

namespace TiKvActors.Backup.Tests.Locations;

public sealed class S3StorageTests : IAsyncLifetime
{
    private const string AccessKey = "AKIAOFTHETEST";

    private readonly FailingS3Server _server = new();

    public async ValueTask InitializeAsync() => await _server.StartAsync();

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    /// <summary>
    /// After a lost response, the second attempt to create the manifest finds the manifest of the first one.
    /// </summary>
    [Theory]
    [InlineData(S3Fault.SlowDown)]
    [InlineData(S3Fault.BadGateway)]
    [InlineData(S3Fault.LostAnswer)]
    [InlineData(S3Fault.CutBody)]
    public async Task Backup_is_written_listed_read_and_deleted_although_each_request_fails_at_first(S3Fault fault)
    {
        FailFirstAttempts(fault);
        using var location = new BackupLocation(Open());
        _server.Objects["shop2/b/manifest.json"] = [];

        await Assert.ThrowsAsync<BackupNotFoundException>(() => location.GetAsync("absent"));
        await Samples.WriteBackupAsync(location, "b");
        Assert.Equal(3, _server.Objects.Count);
        Assert.Equal("b", (await location.VerifyAsync()).Name);
        Assert.True(await location.DeleteAsync("b"));

        Assert.Equal(["shop2/b/manifest.json"], _server.Objects.Keys);
    }

    [Theory]
    [InlineData("file")]
    [InlineData("error")]
    [InlineData("listing")]
    public async Task Request_is_repeated_if_the_body_of_its_response_stalls(string body)
    {
        FailFirstAttempts(S3Fault.StalledBody);
        using var storage = Open(attemptSeconds: 1);
        _server.Objects["shop/b/file"] = [1, 2, 3];
        var timeout = TimeSpan.FromSeconds(30);

        if (body == "listing")
            Assert.Equal(["b"], await storage.ListFoldersAsync(default).WaitAsync(timeout));
        else
            Assert.Equal(
                body == "file" ? new byte[] { 1, 2, 3 } : null,
                await storage.ReadAsync($"b/{body}", default).WaitAsync(timeout)
            );
    }

    [Theory]
    [InlineData(S3Fault.Forbidden, "403 AccessDenied", 1)]
    [InlineData(S3Fault.NoSuchBucket, "404 NoSuchBucket", 1)]
    [InlineData(S3Fault.SlowDown, "503 SlowDown", 8)]
    [InlineData(S3Fault.BadGateway, "502 BadGateway", 8)]
    public async Task Lasting_error_names_the_file_and_no_credentials(S3Fault fault, string expected, int attempts)
    {
        _server.FaultOf = _ => fault;
        using var storage = Open();

        var failure = await Assert.ThrowsAsync<BackupException>(() => storage.ReadAsync("b/file", default));

        Assert.StartsWith($"cannot read s3://bucket/shop/b/file: {expected}", failure.Message);
        Assert.DoesNotContain(AccessKey, failure.ToString());
        Assert.Equal(attempts, _server.Requests);
    }

    [Theory]
    [InlineData(S3Service.ObjectLock)]
    [InlineData(S3Service.Google)]
    [InlineData(S3Service.Backblaze)]
    public async Task Complete_and_unfinished_backups_are_written_and_deleted(S3Service service)
    {
        _server.Service = service;
        using var location = new BackupLocation(Open());
        var files = location.FilesOf("unfinished", key: null);

        await files.WriteProgressAsync(
            Samples.Summary with
            {
                EndTimestamp = 0,
            },
            await Samples.WriteRowsAsync(files),
            default
        );
        await Samples.WriteBackupAsync(location, "b");

        Assert.Equal("b", (await location.VerifyAsync()).Name);
        Assert.True(await location.DeleteAsync("b"));
        Assert.True(await location.DeleteAsync("unfinished"));
        Assert.Empty(_server.Objects);
    }

    [Theory]
    [InlineData("manifest.json", "Archived")]
    [InlineData(".rows", "Complete")]
    [InlineData("progress.json", "Damaged")]
    public async Task Archived_file_is_named_and_can_be_deleted(string file, string state)
    {
        using var location = new BackupLocation(Open());
        await Samples.WriteBackupAsync(location, "b");
        if (file == "progress.json" && _server.Objects.TryRemove("shop/b/manifest.json", out var manifest))
            _server.Objects["shop/b/progress.json"] = manifest;
        _server.Archived.Add(_server.Objects.Keys.Single(key => key.EndsWith(file, StringComparison.Ordinal)));

        Assert.Equal(state, $"{Assert.Single(await location.ListAsync()).State}");
        var failure = await Assert.ThrowsAsync<BackupUnreadableException>(() => location.VerifyAsync());
        Assert.Contains($"{file} is archived", failure.Message);
        Assert.True(await location.DeleteAsync("b"));
        Assert.Empty(_server.Objects);
    }

    [Theory]
    [InlineData(S3Service.Plain)]
    [InlineData(S3Service.Backblaze)]
    public async Task Second_writer_does_not_replace_a_manifest(S3Service service)
    {
        _server.Service = service;
        using var location = new BackupLocation(Open());
        await Samples.WriteBackupAsync(location, "b");
        var failure = await Assert.ThrowsAsync<BackupException>(() => Samples.WriteBackupAsync(location, "b"));
        Assert.Contains("another program", failure.Message);
        await location.VerifyAsync("b");
    }

    private void FailFirstAttempts(S3Fault fault)
    {
        var seen = new ConcurrentDictionary<string, bool>();
        _server.FaultOf = request => seen.TryAdd(request, true) ? fault : S3Fault.None;
    }

    private S3Storage Open(int attemptSeconds = 60) =>
        new($"s3://bucket/shop?endpoint={_server.Url}", new BasicAWSCredentials(AccessKey, "secret"))
        {
            FirstPause = TimeSpan.Zero,
            AttemptTimeout = TimeSpan.FromSeconds(attemptSeconds),
        };
}
