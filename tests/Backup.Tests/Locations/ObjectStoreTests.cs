using System.Net;
using System.Net.Sockets;
using Amazon.S3;
using Azure.Storage;
using Azure.Storage.Blobs;
using TiKvActors.Backup.Locations;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>Backups on real servers with the APIs of S3 and Azure, which check signatures.</summary>
[Trait("Tier", "Full")]
public sealed class ObjectStoreTests : BackupTestBase
{
    private const string Seaweed = "weed";
    private const string Azurite = "azurite-blob";
    private const string Account = "tester";

    // Azure's keys are in Base64.
    private const string Secret = "SecretOfTheTest0";
    private const string WrongSecret = "SecretOfAnother0";

    [Fact, NeedsProgram(Seaweed)]
    public async Task Backup_and_log_in_SeaweedFS_are_restored_and_deleted()
    {
        using var data = new TemporaryDirectory();
        await using var server = StartSeaweed(data, out var endpoint);
        using var s3 = new AmazonS3Client(
            Account,
            Secret,
            new AmazonS3Config { ServiceURL = endpoint, ForcePathStyle = true }
        );
        await Eventually.TrueAsync(() => IsListeningAsync(new Uri(endpoint).Port), "SeaweedFS listens");
        await s3.PutBucketAsync("backups");
        await BackUpAndRestoreAsync($"s3://backups/shop?endpoint={endpoint}");
    }

    [Fact, NeedsProgram(Azurite)]
    public async Task Backup_and_log_in_Azurite_are_restored_and_deleted()
    {
        var port = 20160 + Ports.FreeOffset();
        var arguments = $"--blobHost 127.0.0.1 --blobPort {port} --inMemoryPersistence --disableTelemetry";
        await using var server = new TestProcess(
            $"{Azurite} {arguments} --skipApiVersionCheck".Split(' '),
            new Dictionary<string, string> { ["AZURITE_ACCOUNTS"] = $"{Account}:{Secret}" }
        );
        await server.PrintsAsync("successfully listens");
        var endpoint = $"http://127.0.0.1:{port}/{Account}";
        var url = $"azure://backups/shop?account={Account}&endpoint={endpoint}";
        using var location = new BackupLocation(new AzureStorage(url, Secret));
        var absent = await Assert.ThrowsAsync<BackupException>(() => location.ListAsync());
        Assert.Equal("cannot list azure://backups/shop: 404 ContainerNotFound", absent.Message);
        var credential = new StorageSharedKeyCredential(Account, Secret);
        await new BlobContainerClient(new Uri($"{endpoint}/backups"), credential).CreateAsync();

        await Samples.WriteBackupAsync(location, "b");
        var second = await Assert.ThrowsAsync<BackupException>(() => Samples.WriteBackupAsync(location, "b"));
        Assert.Contains("another program", second.Message);
        await location.VerifyAsync("b");
        await location.DeleteAsync("b");
        await BackUpAndRestoreAsync(url);
    }

    private async Task BackUpAndRestoreAsync(string location)
    {
        // The node writes the log, so it needs the credentials, too.
        await using var cluster = await PlaygroundProcess.StartAsync(
            "--ephemeral --stores 1",
            environment: CredentialsWith(Secret)
        );
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);

        await RunAsync(0, $"backup create {location} first --keyspace {name} --via nodes");
        Assert.Contains("403", await RunAsync(1, $"backup list {location}", secret: WrongSecret));
        await RunAsync(0, $"restore {location} --into {name}-copy");
        await AssertRowsAsync(Rows, await cluster.OpenAsync($"{name}-copy"));
        await RunAsync(0, $"backup delete {location} first");
        Assert.Contains("has no backups", await RunAsync(0, $"backup list {location}"));

        await RunAsync(0, $"backup log start {location} --keyspace {name}");
        await CommitAsync(client, ("a", "only in the log"));
        var timestamp = await client.Admin.GetTimestampAsync();
        var rows = await ScanTransactionalAsync(client);
        await CommitAsync(client, ("a", null));
        await RunAsync(0, "backup log stop");
        await RunAsync(0, $"backup verify {location}");
        await RunAsync(0, $"restore {location} --to {timestamp} --into {name}-then");
        Assert.Equal(rows, await ScanTransactionalAsync(await cluster.OpenAsync($"{name}-then")));

        async Task<string> RunAsync(int exitCode, string arguments, string secret = Secret)
        {
            await using var command = new TkvProcess(
                $"{arguments} --endpoint {cluster.Endpoint}",
                CredentialsWith(secret)
            );
            Assert.True(await command.ExitAsync() == exitCode, command.Output);
            Assert.DoesNotContain(secret, command.Output);
            return command.Output;
        }
    }

    private static Dictionary<string, string> CredentialsWith(string secret) =>
        new()
        {
            ["AWS_ACCESS_KEY_ID"] = Account,
            ["AWS_SECRET_ACCESS_KEY"] = secret,
            ["AZURE_STORAGE_KEY"] = secret,
        };

    private static TestProcess StartSeaweed(TemporaryDirectory data, out string endpoint)
    {
        // The server takes the ports that a playground would have.
        var offset = Ports.FreeOffset();
        var ports = new (string Name, int Port)[]
        {
            ("master", 2379),
            ("volume", 2551),
            ("filer", 8558),
            ("s3", 20160),
        }.Select(part => $"-{part.Name}.port={part.Port + offset} -{part.Name}.port.grpc={part.Port + offset + 1}");
        endpoint = $"http://127.0.0.1:{20160 + offset}";
        var arguments =
            "server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=16 "
            + "-volume.max=32 -s3 -s3.ip.bind=127.0.0.1 -s3.port.iceberg=0 -s3.localSocket=s3.sock "
            + "-filer.localSocket=filer.sock";
        var command = $"{Seaweed} -logdir=. {arguments} {string.Join(' ', ports)}";
        return new TestProcess(command.Split(' '), CredentialsWith(Secret), data.Path);
    }

    private static async Task<bool> IsListeningAsync(int port)
    {
        using var probe = new TcpClient();
        await probe.ConnectAsync(IPAddress.Loopback, port).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return probe.Connected;
    }
}
