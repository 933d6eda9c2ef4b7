using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Restores of whole clusters into new ones, in each API mode.</summary>
[Trait("Tier", "Full")]
public sealed class ClusterRestoreTests : BackupTestBase
{
    [Fact]
    public async Task New_cluster_gets_the_keyspaces_settings_timestamps_and_the_keys_of_V1_clients()
    {
        await using var source = await PlaygroundProcess.StartAsync("--ephemeral --stores 1");
        var (unused, _) = await source.CreateKeyspaceAsync();
        var (name, client) = await source.CreateKeyspaceAsync();
        await FillAsync(client);
        await client.Admin.Keyspaces.SetStateAsync(1, KeyspaceState.Disabled);
        await client.Admin.Scheduling.ChangeSettingAsync("replica-schedule-limit", "17");
        var (start, end) = client.Admin.Boundaries.RegionRangeOf("a", "b", KeyKind.Raw);
        await client.Admin.Rules.ChangeAsync([
            new()
            {
                Rule = new PlacementRule
                {
                    Id = "few",
                    StartKey = start,
                    EndKey = end,
                    Count = 1,
                },
            },
        ]);
        await AbandonAsync(client, Bytes("m1"), Bytes("t-committed"));
        await AbandonAsync(client, Bytes("m2"), Bytes("t-rolled-back"), commitsPrimary: false);
        var future = (ulong)TimestampLayout.Compose(DateTimeOffset.UtcNow.AddDays(30).ToUnixTimeMilliseconds(), 0);
        await BulkClient.RunAsync(
            client,
            c =>
                c.AskPdAsync<RaiseTimestampsResponse>(
                    "raising",
                    () => new RaiseTimestampsRequest { Timestamp = future },
                    default
                ),
            default
        );
        var backup = await client.Backups.CreateAsync(Location);
        Assert.Equal(
            "t-committed".Length + "left".Length,
            backup.Sections!.Where(s => s.Keyspace is null).Sum(s => s.Bytes)
        );

        await using var target = await PlaygroundProcess.StartAsync("--ephemeral --stores 1");
        await target.RunAsync(0, "restore", $"{Location}", "--with-settings");

        var admin = target.Client.Admin;
        await AssertRowsAsync(Rows, await target.OpenAsync(name));
        Assert.InRange(backup.Timestamp, future, await admin.GetTimestampAsync());
        Assert.Equal(
            ["0 DEFAULT Enabled", $"1 {unused} Disabled", $"2 {name} Enabled"],
            (await admin.Keyspaces.ListAsync()).Select(k => $"{k.Id} {k.Name} {k.State}")
        );
        Assert.Contains(await admin.Scheduling.GetSettingsAsync(), setting =>
            setting is { Name: "replica-schedule-limit", Value: "17" }
        );
        Assert.Equal(
            (await client.Admin.Rules.ListAsync())[1].Status.Rule,
            (await admin.Rules.ListAsync())[1].Status.Rule
        );
        Assert.Equal(backup.Sections, (await target.Client.Backups.CreateAsync(Location)).Sections);
    }

    [Fact]
    public async Task Backup_without_policies_is_restored_with_a_warning()
    {
        await using var cluster = await EmbeddedCluster.StartAsync();
        var backup = await cluster.Client.Backups.CreateAsync(Location);
        var (manifest, content) = await Location.FilesOf(backup.Name, key: null).ReadCompleteAsync(default);
        await Location
            .FilesOf("old", key: null)
            .WriteManifestAsync(manifest.Summary, content with { Policies = null }, default);

        var (_, messages) = await cluster.RunAsync(0, "restore", $"{Location}", "old");

        Assert.Contains("Set them again: access control is off", messages);
    }

    [Theory]
    [InlineData("v1", KeyKinds.Raw)]
    [InlineData("v1", KeyKinds.Transactional)]
    [InlineData("v1ttl", KeyKinds.Raw)]
    public async Task Cluster_without_keyspaces_is_restored_with_all_column_families(string mode, KeyKinds kind)
    {
        await using var source = await EmbeddedCluster.StartAsync(mode);
        Assert.Equal(0, (await source.Client.Backups.CreateAsync(Location)).Keys);
        await FillAsync(source.Client, kind);
        await source.Client.Admin.Regions.SplitAsync(
            ["k100"],
            kind == KeyKinds.Raw ? KeyKind.Raw : KeyKind.Transactional
        );
        string[] families = kind == KeyKinds.Raw ? ["lock", "write"] : [];
        foreach (var family in families)
            await PutAsync(source.Client, family);
        if (mode == "v1ttl")
            await source.Client.Raw.PutAsync(Rows[0].Key, Rows[0].Value, TimeSpan.FromHours(1));
        var backup = await source.Client.Backups.CreateAsync(Location);
        Assert.Equal(Rows.Count + families.Length, backup.Keys);

        await using var target = await EmbeddedCluster.StartAsync(mode);
        var golden = Path.Combine(Checkout.Root, "tests/Backup.Tests/golden/full");
        var (_, refusal) = await target.RunAsync(1, "restore", golden, "v1-plain");
        Assert.Contains($"has API mode v2, but this cluster has API mode {mode}:", refusal);
        await target.RunAsync(0, "restore", $"{Location}");

        Assert.Equal(
            Rows,
            await (kind == KeyKinds.Raw ? ScanAsync(target.Client.Raw) : ScanTransactionalAsync(target.Client))
        );
        Assert.Equal(backup.Sections, (await target.Client.Backups.CreateAsync(Location)).Sections);
        if (mode == "v1ttl")
            Assert.NotNull((await target.Client.Raw.GetTtlAsync(Rows[0].Key))?.Remaining);
    }

    [Fact]
    public async Task Bulk_load_refuses_a_range_with_keys_in_another_column_family_because_an_abort_would_delete_them()
    {
        await using var cluster = await EmbeddedCluster.StartAsync("v1");
        await PutAsync(cluster.Client, "write");
        await Assert.ThrowsAsync<TargetNotEmptyException>(() => cluster.Client.Imports.LoadAsync(RowsToLoad));
    }

    [Fact]
    public async Task Backup_begins_again_if_its_versions_were_released_during_an_interruption()
    {
        await using var cluster = await EmbeddedCluster.StartAsync();
        var client = cluster.Client;
        await FillAsync(client, KeyKinds.Transactional);
        await InterruptAsync(
            (progress, stop) => client.Backups.CreateAsync(Location, new() { Name = "b", Progress = progress }, stop)
        );
        var old = (await Location.GetAsync("b")).Timestamp;
        await CommitAsync(client, ("k000", null));
        await client.Admin.Gc.DeleteBarrierAsync($"backup-{old}");
        var now = await client.Admin.GetTimestampAsync();
        await Eventually.TrueAsync(
            async () => (await client.Admin.Gc.AdvanceTxnSafePointAsync(now)).NewTxnSafePoint > old,
            "no hold is left"
        );

        Assert.Contains(
            "again: garbage collection",
            (await cluster.RunAsync(0, "backup", "create", $"{Location}", "b")).Error
        );

        Assert.Equal(Rows.Count - 1, (await Location.VerifyAsync()).Keys);
        await Assert.ThrowsAsync<SnapshotTooOldException>(() => client.Backups.FlashbackAsync("", "", old));
    }

    [Fact]
    public async Task Bulk_load_follows_the_split_size_of_the_cluster()
    {
        await using var cluster = await EmbeddedCluster.StartAsync(settings: "tikv.region.split-size = 1 MiB");
        var rows = Enumerable.Range(0, 20).Select(i => new RawKeyValue($"k{i:00}", new string('v', 100_000)));
        var notices = new List<string>();

        await cluster.Client.Imports.LoadAsync(rows.ToAsyncEnumerable(), new() { OnNotice = notices.Add });

        Assert.StartsWith("splitting and scattering 5 regions", notices[0]);
        Assert.DoesNotContain(notices, notice => notice.Contains("not all regions", StringComparison.Ordinal));
    }

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);

    private static Task PutAsync(TikvClient client, string family) =>
        SendAsync(
            client,
            Bytes("k050"),
            new RawPutRequest
            {
                Key = Bytes("k050"),
                Value = Bytes(family),
                Cf = family,
            },
            KeyKind.Raw
        );
}
