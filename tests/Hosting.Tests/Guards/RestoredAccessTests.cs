using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>
/// The backups and the log of a cluster with access control. Between Monday and Tuesday, the user reader is removed,
/// and the user app may begin to read shop.
/// </summary>
public sealed class SecuredBackups : IAsyncLifetime
{
    private readonly TemporaryDirectory _folder = new();

    public string Location => _folder.Path;

    /// <summary>A checkpoint of the log from before the change.</summary>
    public ulong Monday { get; private set; }

    /// <summary>A timestamp between the two changes of the grants.</summary>
    public ulong Midnight { get; private set; }

    public ulong Tuesday { get; private set; }

    public async ValueTask InitializeAsync()
    {
        await using var source = await SecuredCluster.StartAsync("--stores 1");
        var admin = source.Admin.Admin;
        await source.Client("shop", "shop").Raw.PutAsync("pear", "40");
        await source.RunAsync("admin", 0, "ctl keyspace limit blog --requests 77");
        await source.RunAsync("admin", 0, "backup schedule add yearly s3://bucket --cron @yearly");
        await source.RunAsync("admin", 0, $"backup create {Location} monday");
        await source.RunAsync("admin", 0, $"backup log start {Location}");
        await source.RunAsync("admin", 0, "backup log pause");
        Monday = (await admin.LogBackups.GetAsync("log"))!.Checkpoint;
        await admin.Access.RemoveUserAsync("reader");
        Midnight = await admin.GetTimestampAsync();
        await admin.Access.GrantAsync(new UserGrant("app", Privilege.Read, "shop"));
        await source.RunAsync("admin", 0, "backup log resume");
        await source.RunAsync("admin", 0, $"backup create {Location} tuesday");
        await source.RunAsync("admin", 0, $"backup create {Location} shop --keyspace shop");
        await source.RunAsync("admin", 0, $"backup create {Location} range --keyspace shop --prefix p");
        Tuesday = await admin.GetTimestampAsync();
        await Eventually.TrueAsync(
            async () => (await admin.LogBackups.GetAsync("log"))!.Checkpoint > Tuesday,
            "the log catches up"
        );
        await admin.LogBackups.RemoveAsync("log");
        // The cluster's own grants are newer than its backup's, and need no option.
        await source.Client("shop", "shop").Raw.DeleteAsync("pear");
        await source.RunAsync("admin", 0, $"restore {Location} monday --keyspace shop");
    }

    public ValueTask DisposeAsync()
    {
        _folder.Dispose();
        return ValueTask.CompletedTask;
    }
}

[Trait("Tier", "Full")]
public sealed class RestoredAccessTests(SecuredBackups backups) : IClassFixture<SecuredBackups>
{
    private string Restore => $"restore {backups.Location}";

    [Fact]
    public async Task Aborted_restore_leaves_no_policies_and_the_next_one_brings_its_own()
    {
        await using var target = await SecuredCluster.StartEmptyAsync();
        using var location = BackupLocation.Open(backups.Location);
        using var stop = new CancellationTokenSource();
        var rescuer = target.Client("rescuer");
        // This shifts the ids of the other keyspaces.
        await rescuer.Admin.Keyspaces.CreateAsync("first");
        var monday = new RestoreOptions { Name = "monday", Progress = new Interruption(stop) };
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            rescuer.Backups.RestoreAsync(location, monday, stop.Token)
        );

        await rescuer.Imports.AbortAsync(Assert.Single(await rescuer.Imports.ListAsync()).Id);

        var access = await rescuer.Admin.Access.GetAsync();
        Assert.Equal((false, 0, 0), (access.IsEnabled, access.Grants.Count, access.Limits.Count));
        Assert.Empty(await rescuer.Admin.BackupSchedules.ListAsync());

        var messages = await target.RunAsync("rescuer", 0, $"{Restore} tuesday");

        Assert.Contains("restored the grants of admin, app, blog, monitor, shop; access control is on", messages);
        Assert.Contains("user rescuer got the grant admin, so that you are not locked out", messages);
        Assert.Equal("40", await target.Client("app", "shop").Raw.GetStringAsync("pear"));
        await Assert.ThrowsAsync<PermissionDeniedException>(() => target.Client("reader", "shop").Raw.GetAsync("pear"));
        await AssertLimitAndScheduleAsync(rescuer);
    }

    [Fact]
    public async Task Restore_into_a_cluster_with_other_grants_is_refused_unless_they_are_to_stay()
    {
        await using var target = await SecuredCluster.StartEmptyAsync();
        await target.RunAsync("rescuer", 0, $"{Restore} monday --only txn");

        Assert.Contains("--skip-grants", await target.RunAsync("rescuer", 2, $"{Restore} tuesday --only raw"));
        Assert.Contains("reader", await target.RunAsync("rescuer", 2, $"{Restore} tuesday --keyspace shop"));
        Assert.Contains("reader", await target.RunAsync("rescuer", 2, $"{Restore} range"));
        Assert.Contains("app (read copy)", await target.RunAsync("rescuer", 0, $"{Restore} shop --into copy"));
        await target.RunAsync("rescuer", 0, $"{Restore} monday --only txn");

        Assert.Contains("app (read shop)", await target.RunAsync("rescuer", 0, $"{Restore} tuesday --skip-grants"));
        Assert.DoesNotContain("app", await target.RunAsync("rescuer", 0, "ctl user list"));
    }

    [Fact]
    public async Task Restore_from_a_log_gives_the_grants_of_its_moment_or_is_refused()
    {
        await using var target = await SecuredCluster.StartEmptyAsync();
        await target.RunAsync("rescuer", 0, "ctl user grant rescuer admin");
        await target.RunAsync("rescuer", 0, "ctl access enable");

        Assert.Contains("grants changed", await target.RunAsync("rescuer", 2, $"{Restore} --to {backups.Midnight}"));
        Assert.Contains("grants of admin, app, blog,", await target.RunAsync("rescuer", 0, $"{Restore} --to latest"));
        await target.RunAsync("rescuer", 0, $"{Restore} --to {backups.Tuesday}");
        Assert.Contains(
            "reader (read shop)",
            await target.RunAsync("rescuer", 0, $"{Restore} --to {backups.Monday} --skip-grants")
        );
    }

    [Fact]
    public async Task Restore_that_would_open_protected_keys_needs_an_option_and_lists_what_it_skips()
    {
        await using var target = await PlaygroundProcess.StartAsync("--ephemeral --stores 1");
        string[] restores =
        [
            "monday --keyspace shop",
            "monday --keyspace shop --into copy",
            "monday --keyspace .none",
            "monday",
            "shop",
            "range",
            "--to latest --keyspace shop",
        ];

        foreach (var arguments in restores)
            Assert.Contains("--skip-grants", await RestoreAsync(2, arguments));
        Assert.Single(await target.Client.Admin.Keyspaces.ListAsync());

        var messages = await RestoreAsync(0, "monday --keyspace blog --skip-grants");
        Assert.Contains("skipped the grants admin (admin), monitor (monitor), blog (write blog)", messages);
        Assert.Contains("skipped the limits of blog", messages);
        Assert.Contains("skipped the backup schedules yearly", messages);

        Assert.Contains("reader (read shop)", await RestoreAsync(0, "monday --skip-grants"));
        Assert.Empty((await target.Client.Admin.Access.GetAsync()).Grants);
        await AssertLimitAndScheduleAsync(target.Client);

        async Task<string> RestoreAsync(int exitCode, string arguments) =>
            (await target.RunAsync(exitCode, $"{Restore} {arguments}".Split(' '))).Error;
    }

    [Theory]
    [InlineData("monday", "access     on", "reader (read shop)", "limits     of blog", "schedules  yearly")]
    [InlineData("monday --json", "\"accessControl\":true", "\"user\":\"reader\"", "\"schedules\":[\"yearly\"]")]
    [InlineData("shop", "access     on", "app (read shop)")]
    public async Task Show_lists_the_policies(string arguments, params string[] expected)
    {
        var (output, _) = await Programs.RunTkvAsync(0, $"backup show {backups.Location} {arguments}".Split(' '));
        Assert.All(expected, text => Assert.Contains(text, output));
    }

    private static async Task AssertLimitAndScheduleAsync(TikvClient client)
    {
        var limit = Assert.Single((await client.Admin.Access.GetAsync()).Limits);
        Assert.Equal(("blog", 77), (limit.Keyspace, limit.RequestsPerSecond));
        Assert.Equal(BackupScheduleState.Paused, Assert.Single(await client.Admin.BackupSchedules.ListAsync()).State);
    }

    private sealed class Interruption(CancellationTokenSource stop) : IProgress<TransferProgress>
    {
        public void Report(TransferProgress value)
        {
            if (value.Step == "write")
                stop.Cancel();
        }
    }
}
