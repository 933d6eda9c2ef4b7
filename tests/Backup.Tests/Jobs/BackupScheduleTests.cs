using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Hosting;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Tests what PD's node does for backups and imports.</summary>
[Trait("Tier", "Full")]
public sealed class BackupScheduleTests(ITestOutputHelper print) : IDisposable
{
    private const int Keys = 300;

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Embedded_node_makes_backups_when_they_are_due_and_deletes_only_its_own()
    {
        await using var cluster = await TikvTestCluster.StartAsync();
        var client = cluster.Client;
        var schedules = cluster.Client.Admin.BackupSchedules;
        using var location = BackupLocation.Open(_folder.Path);
        await FillAsync(client);
        await client.Backups.CreateAsync(location, new BackupOptions { Name = "often-20200101-000000" });
        await schedules.AddAsync(
            new BackupSchedule
            {
                Name = "often",
                Cron = "@every_second",
                Location = _folder.Path,
                KeepCount = 2,
            }
        );
        await UntilAsync(client, "often", info => info.History.Count(backup => backup.IsComplete) >= 3);

        await schedules.PauseAsync("often");
        for (var i = 0; i < 2; i++)
        {
            await schedules.RunAsync("often");
            await UntilAsync(client, "often", info => info.Current is null);
        }

        var history = (await schedules.GetAsync("often"))!.History;
        Assert.Equal(
            ["often-20200101-000000", history[1].Name, history[0].Name],
            (await location.ListAsync()).Select(b => b.Name)
        );
        Assert.Equal(Keys, history[0].Keys);

        // A backup that has lost a file doesn't count as one of the two.
        File.Delete(Directory.GetFiles(_folder.File(history[0].Name), "*.rows")[0]);
        await schedules.RunAsync("often");
        await UntilAsync(client, "often", info => info.Current is null);
        Assert.Equal(Keys, (await location.VerifyAsync(history[1].Name)).Keys);
        Assert.Contains(".rows is missing", (await schedules.GetAsync("often"))!.LastGood!.Error);
    }

    [Fact]
    public async Task Directory_that_only_one_PD_node_has_is_refused_through_any_node()
    {
        Needs.Linux("/proc");
        await using var cluster = new ServerCluster(4, print);
        await cluster.StartAsync(0, 1, 2, 3);
        // Only the first node's process can follow this path.
        var local = $"/proc/self/task/{cluster[0].Id}/root{_folder.Path}";

        foreach (var node in new[] { 0, 3 })
        {
            string[] add =
            [
                "backup",
                "schedule",
                "add",
                "--endpoint",
                cluster.PdOf(node),
                "--cron=@yearly",
                $"s{node}",
            ];
            var (_, refusal) = await Programs.RunTkvAsync(1, [.. add, local]);
            print.WriteLine(refusal);
            Assert.Contains("the PD nodes don't share the directory", refusal);
            await Programs.RunTkvAsync(0, [.. add, _folder.Path]);
        }

        var log = await cluster.TryAsync("backup", "log", "start", local);
        Assert.Contains("the PD nodes don't share the directory", log.Error);
        await Eventually.TrueAsync(() => Directory.GetFileSystemEntries(_folder.Path) is [], "no probe is left");
    }

    [Fact]
    public async Task Scheduled_backup_is_resumed_after_PDs_node_is_killed_and_no_secret_shows()
    {
        var key = RandomNumberGenerator.GetHexString(64);
        var secret = RandomNumberGenerator.GetHexString(40);
        await using var cluster = new ServerCluster(3, print)
        {
            HasManagement = true,
            Environment = _ => new Dictionary<string, string>
            {
                ["BACKUP_KEY"] = key,
                ["AWS_ACCESS_KEY_ID"] = "id",
                ["AWS_SECRET_ACCESS_KEY"] = secret,
            },
        };
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        using var location = BackupLocation.Open(_folder.Path);
        await FillAsync(client);
        var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
        await cluster.RunAsync(
            "backup",
            "schedule",
            "add",
            "slow",
            _folder.Path,
            "--cron",
            "@yearly",
            "--keep",
            "1",
            "--rate",
            "32KiB",
            "--encryption-key-env",
            "BACKUP_KEY"
        );
        await cluster.RunAsync("backup", "schedule", "run", "slow");

        await cluster.RunAsync("backup", "schedule", "run", "slow", "--no-wait");
        await UntilAsync(client, "slow", info => info.Current?.Bytes > 0);
        await cluster[pd].KillAsync();
        var before = await location.ListAsync();
        Assert.Equal([BackupState.Complete, BackupState.Unfinished], before.Select(backup => backup.State));
        await UntilAsync(client, "slow", info => info.LastGood?.Name == before[1].Name);
        Assert.Single(await location.ListAsync());
        var resumed = await location.VerifyAsync(key: new BackupKey(Convert.FromHexString(key)));
        Assert.Equal((before[1].Timestamp, Keys, true), (resumed.Timestamp, resumed.Keys, resumed.IsEncrypted));

        // The management port refuses S3's signed requests.
        var site = $"http://{cluster.ManagementOf((pd + 1) % 3)}";
        await cluster.RunAsync(
            "backup",
            "schedule",
            "add",
            "cloud",
            $"s3://bucket?endpoint={site}",
            "--cron",
            "@yearly"
        );
        var failed = await cluster.TryAsync("backup", "schedule", "run", "cloud");
        var refused = await cluster.TryAsync(
            "backup",
            "schedule",
            "add",
            "leak",
            $"s3://id:{secret}@bucket",
            "--cron",
            "@yearly"
        );
        Assert.Equal((1, 1), (failed.ExitCode, refused.ExitCode));
        await Eventually.TrueAsync(() => Logs().Contains("TKA462 An attempt at the scheduled backup cloud"), Logs);
        using var http = new HttpClient();
        string[] texts =
        [
            failed.Error,
            Logs(),
            await cluster.RunAsync("backup", "schedule", "list", "--json"),
            (await cluster.TryAsync("ctl", "diagnose", "--json")).Output,
            await http.GetStringAsync($"{site}/backups"),
        ];
        Assert.All(texts, text => Assert.Contains("list s3://bucket", text));
        Assert.All(
            [
                .. texts,
                refused.Error,
                await http.GetStringAsync($"{site}/events"),
                await http.GetStringAsync($"{site}/settings"),
            ],
            text => Assert.DoesNotMatch($"(?i){key}|{secret}", text)
        );

        string Logs() => cluster[0].Output + cluster[1].Output + cluster[2].Output;
    }

    [Theory]
    [InlineData("200 OK")]
    [InlineData("404 Not Found")]
    public async Task Node_keeps_serving_while_S3_withholds_the_body_of_a_response(string status)
    {
        using var s3 = new TcpListener(IPAddress.Loopback, 0);
        s3.Start();
        await using var server = new ServerCluster(1, print)
        {
            Settings = "--api v1",
            HasManagement = true,
            Environment = _ => new Dictionary<string, string>
            {
                ["AWS_ACCESS_KEY_ID"] = "id",
                ["AWS_SECRET_ACCESS_KEY"] = "secret",
                // The same thread polls the sockets of S3 and of the client.
                ["DOTNET_SYSTEM_NET_SOCKETS_THREAD_COUNT"] = "1",
            },
        };
        await server.StartAsync(0);
        await using var client = await server.ConnectAsync(
            new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(20) }
        );
        await client.Admin.BackupSchedules.AddAsync(
            new BackupSchedule
            {
                Name = "cloud",
                Cron = "@yearly",
                Location = $"s3://bucket?endpoint=http://{s3.LocalEndpoint}",
            }
        );
        await client.Admin.BackupSchedules.RunAsync("cloud");
        using var connection = await s3.AcceptSocketAsync().WaitAsync(TimeSpan.FromMinutes(1));
        await connection.ReceiveAsync(new byte[4096]);

        // The node has to be waiting for the headers when they arrive.
        await FillAsync(client);
        await connection.SendAsync(Encoding.ASCII.GetBytes($"HTTP/1.1 {status}\r\nContent-Length: 1000\r\n\r\n"));
        for (var i = 0; i < 100; i++)
            await client.Transactions.RunAsync(transaction => transaction.PutAsync("key", "value"));
        Assert.Equal(BackupScheduleState.Running, (await client.Admin.BackupSchedules.GetAsync("cloud"))!.State);
    }

    [Fact]
    public async Task PD_opens_the_keys_of_an_aborted_import_whose_client_was_killed()
    {
        await using var cluster = new ServerCluster(1, print) { Settings = "--api v2" };
        await cluster.StartAsync(0);
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        using var location = BackupLocation.Open(_folder.Path);
        await FillAsync(client);
        // The node moves no data, so it must not load the backup library before it ends the import.
        await client.Backups.CreateAsync(location, new() { Route = TransferRoute.Client });
        await using var restore = new TkvProcess(
            $"restore \"{_folder.Path}\" --keyspace DEFAULT --into copy --rate 1KiB --via client "
                + $"--endpoint {cluster.Endpoints}"
        );
        using var channel = ServerCluster.ChannelTo(cluster.PdOf(0));
        var (pd, header) = await ConnectAsync(channel);
        var import = await Eventually.NotNullAsync(
            async () =>
                (await pd.ListImportsAsync(new() { Header = header })).Imports.FirstOrDefault(i =>
                    i.State == ImportState.Writing
                ),
            () => $"the restore writes: {restore.Output}"
        );
        await restore.KillAsync();
        if (OperatingSystem.IsLinux())
            Assert.DoesNotMatch(
                "TiKvActors.Backup.dll|AWSSDK",
                await File.ReadAllTextAsync($"/proc/{cluster[0].Id}/maps")
            );

        await pd.AdvanceImportAsync(
            new AdvanceImportRequest
            {
                Header = header,
                Id = import.Id,
                State = ImportState.Aborted,
            }
        );
        await Eventually.TrueAsync(async () => await client.Imports.ListAsync() is [], "PD ends the import");
        await using var copy = await TikvClient.ConnectAsync(
            cluster.Endpoints,
            new TikvClientOptions { Keyspace = "copy" }
        );
        await copy.Transactions.RunAsync(async transaction => Assert.Null(await transaction.GetAsync("key-0")));
    }

    [Fact]
    public async Task Store_accepts_transactions_right_after_timestamps_were_raised_by_a_month()
    {
        await using var cluster = await EmbeddedCluster.StartAsync("v1");
        var client = cluster.Client;
        await FillAsync(client);
        using var channel = ServerCluster.ChannelTo(cluster.Endpoint);
        var (pd, header) = await ConnectAsync(channel);
        var ahead = (ulong)TimestampLayout.Compose(DateTimeOffset.UtcNow.AddDays(30).ToUnixTimeMilliseconds(), 0);
        await pd.RaiseTimestampsAsync(new RaiseTimestampsRequest { Header = header, Timestamp = ahead });
        Assert.True(await client.Admin.GetTimestampAsync() > ahead);
        await FillAsync(client);
    }

    private static async Task<(Administration.AdministrationClient Pd, RequestHeader Header)> ConnectAsync(
        GrpcChannel channel
    )
    {
        var pd = new Administration.AdministrationClient(channel);
        return (
            pd,
            new RequestHeader
            {
                ClusterId = (await pd.GetClusterIdentityAsync(new GetClusterIdentityRequest())).Header.ClusterId,
            }
        );
    }

    private static Task FillAsync(TikvClient client) =>
        client.Transactions.RunAsync(async transaction =>
        {
            for (var i = 0; i < Keys; i++)
                await transaction.PutAsync($"key-{i}", RandomNumberGenerator.GetBytes(1000));
        });

    private static Task UntilAsync(TikvClient client, string schedule, Func<BackupScheduleInfo, bool> condition)
    {
        BackupScheduleInfo? info = null;
        return Eventually.TrueAsync(
            async () =>
            {
                info = await client.Admin.BackupSchedules.GetAsync(schedule);
                return info is not null && condition(info);
            },
            () => $"schedule {schedule} gets further than {info?.State}: {info?.LastError}"
        );
    }
}
