using System.Net;
using System.Net.Sockets;
using Amazon.S3;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>Backups on a real server with S3's API, which checks signatures.</summary>
[Trait("Tier", "Full")]
public sealed class SeaweedTests : BackupTestBase
{
    private const string Program = "weed";
    private const string AccessKey = "tester";
    private const string Secret = "secret-of-the-test";

    [ProgramFact(Program)]
    public async Task Backup_and_log_in_SeaweedFS_are_restored_and_deleted()
    {
        // The node writes the log, so it needs the credentials, too.
        await using var cluster = await PlaygroundProcess.StartAsync(
            "--ephemeral --stores 1",
            environment: CredentialsWith(Secret)
        );
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        using var data = new TemporaryDirectory();
        await using var server = Start(data, out var endpoint);
        using var s3 = new AmazonS3Client(
            AccessKey,
            Secret,
            new AmazonS3Config { ServiceURL = endpoint, ForcePathStyle = true }
        );
        await Eventually.TrueAsync(() => IsListeningAsync(new Uri(endpoint).Port), "SeaweedFS listens");
        await s3.PutBucketAsync("backups");
        var location = $"s3://backups/shop?endpoint={endpoint}";

        await RunAsync(0, $"backup create {location} first --keyspace {name}");
        Assert.Contains("403", await RunAsync(1, $"backup list {location}", secret: "wrong-secret"));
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
        new() { ["AWS_ACCESS_KEY_ID"] = AccessKey, ["AWS_SECRET_ACCESS_KEY"] = secret };

    private static TestProcess Start(TemporaryDirectory data, out string endpoint)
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
        var command = $"{Program} -logdir=. {arguments} {string.Join(' ', ports)}";
        return new TestProcess(command.Split(' '), CredentialsWith(Secret), data.Path);
    }

    private static async Task<bool> IsListeningAsync(int port)
    {
        using var probe = new TcpClient();
        await probe.ConnectAsync(IPAddress.Loopback, port).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return probe.Connected;
    }
}
