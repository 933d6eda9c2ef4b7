using System.Buffers;
using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using static TiKvActors.Backup.Tests.Samples;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>
/// Keys of transactions without a keyspace that begin with the letters of keyspaces, which earlier builds reserved.
/// </summary>
public sealed class KeysOutsideOfKeyspacesTests : BackupTestBase
{
    private const string OneStore = "--ephemeral --stores 1";

    private static readonly string[] _keys = ["r", "r\u0001", "result", "x", "x\u0001", "x1"];
    private static readonly Context _noKeyspace = new() { ApiVersion = APIVersion.V1 };

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Garbage_collection_and_compaction_keep_the_last_long_value()
    {
        await using var cluster = await PlaygroundProcess.StartAsync(
            $"{OneStore} --set tikv.gc.life-time=3s --set tikv.gc.run-interval=1s"
        );
        var client = cluster.Client;
        await PutAllAsync(client, "old");
        await PutAllAsync(client, "new");
        await AbandonAsync(client, Bytes("x2"), Bytes("rest"));

        await Eventually.TrueAsync(
            async () =>
                await VersionsAsync(client, "result") is { Writes.Count: 1, Values.Count: 1 }
                && await VersionsAsync(client, "rest") is { Lock: null, Writes.Count: 1 },
            "the old version and the abandoned lock are gone"
        );
        await client.Admin.Stores.CompactAsync((await client.Admin.Stores.ListAsync())[0].Id);

        await AssertAllAsync(client, "new");
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Backup_and_the_log_of_a_feed_restore_long_values()
    {
        await using var source = await PlaygroundProcess.StartAsync(OneStore);
        await FillAsync(source.Client);
        await PutAllAsync(source.Client, "saved");
        await AbandonAsync(source.Client, Bytes("x2"), Bytes("rest"));
        await source.Client.Backups.CreateAsync(Location, new() { Name = "full" });
        await source.RunAsync(0, "backup", "log", "start", $"{Location}");
        await PutAllAsync(source.Client, "logged");
        await source.RunAsync(0, "backup", "log", "stop");

        await using var fromBackup = await PlaygroundProcess.StartAsync(OneStore);
        await fromBackup.RunAsync(0, "restore", $"{Location}", "full");
        await AssertAllAsync(fromBackup.Client, "saved");
        Assert.Equal("left", await GetAsync(fromBackup.Client, "rest"));
        await AssertRowsAsync(Rows, fromBackup.Client);

        await using var fromLog = await PlaygroundProcess.StartAsync(OneStore);
        await fromLog.RunAsync(0, "restore", $"{Location}", "--to", "latest");
        await AssertAllAsync(fromLog.Client, "logged");
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Backup_of_an_earlier_build_is_restored_unless_it_has_rows_of_a_high_keyspace()
    {
        await using var cluster = await PlaygroundProcess.StartAsync(OneStore);
        await PutAllAsync(cluster.Client, "own");
        await WriteEarlierBackupAsync("high-raw", "r\u0001\0\0k", "x\0\0\u0009k");
        await WriteEarlierBackupAsync("high-txn", "r\0\0\u0009k", "x\u0001\0\0k");
        await WriteEarlierBackupAsync("low", "r\0\0\u0009k", "x\0\0\u0009k");

        foreach (var name in new[] { "high-raw", "high-txn" })
            Assert.Contains("an id above 65535", (await cluster.RunAsync(1, "restore", $"{Location}", name)).Error);
        await cluster.RunAsync(0, "restore", $"{Location}", "low");

        await cluster.RunAsync(0, "backup", "compare", $"{Location}", "low");
        await AssertAllAsync(cluster.Client, "own");
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Cluster_with_wide_ids_restores_their_rows_but_no_keys_that_it_reserves()
    {
        await WriteEarlierBackupAsync("earlier", "r\u0001\0\0k", "x\u00ff\0\0k");
        await using var narrow = await PlaygroundProcess.StartAsync(OneStore);
        await PutAllAsync(narrow.Client, "harmless", ["a", "t", "z"]);
        await narrow.Client.Backups.CreateAsync(Location, new() { Name = "harmless" });
        await PutAllAsync(narrow.Client, "reserved");
        await narrow.Client.Backups.CreateAsync(Location, new() { Name = "reserved" });
        await using var wide = await PlaygroundProcess.StartAsync($"{OneStore} --set tikv.pd.wide-keyspace-ids=on");

        Assert.Contains(
            "wide-keyspace-ids = off",
            (await wide.RunAsync(1, "restore", $"{Location}", "reserved")).Error
        );
        await wide.RunAsync(0, "restore", $"{Location}", "harmless");
        await wide.RunAsync(0, "restore", $"{Location}", "earlier");

        await wide.RunAsync(0, "backup", "compare", $"{Location}", "earlier");
        Assert.Equal(LongValue("harmless"), await GetAsync(wide.Client, "t"));
        Assert.Equal(5, (await wide.Client.Backups.CreateAsync(Location, new() { Name = "wide" })).Keys);
        await using var empty = await PlaygroundProcess.StartAsync(OneStore);
        Assert.Contains("wide-keyspace-ids = on", (await empty.RunAsync(1, "restore", $"{Location}", "wide")).Error);
    }

    [Fact]
    public async Task Log_is_replayed_on_a_backup_of_an_earlier_build_that_has_no_part_for_its_keys()
    {
        var saved = new Content([], new Dictionary<string, string>(), [], [EmptySection("s", "x")]);
        var rows = new ArrayBufferWriter<byte>();
        foreach (var key in new[] { "result", "t", "x" })
            LogRow.Write(rows, new KeyChange(ChangeKind.Put, key, "v") { CommitTimestamp = 15 });
        using var changes = new LastChanges(after: 10, upTo: 20, Path.GetTempPath());
        changes.Add(rows.WrittenSpan);
        using var replayed = new ReplayedBackup(Location.FilesOf("full", null), 20, changes, Path.GetTempPath());

        var sections = await replayed.ReplayAsync(
            saved,
            [TransactionalRange("r\u0001", "x\0")],
            new TransferMeter(null, "replay", 0),
            default
        );

        Assert.Equal(3, Assert.Single(sections).Sum().Keys);
        Assert.Empty(sections[0].Gaps());

        static Section EmptySection(string start, string end) =>
            new(TransactionalRange(start, end), [new Part(Bytes(start), Bytes(end), null)]);
    }

    private static RowRange TransactionalRange(string start, string end) =>
        Range(start, end) with
        {
            Kind = KeyKind.Transactional,
        };

    /// <summary>Writes a backup with two rows of keyspaces that were never created.</summary>
    private async Task WriteEarlierBackupAsync(string name, string rawKey, string transactionalKey)
    {
        var files = Location.FilesOf(name, null);
        Section[] sections =
        [
            await SectionAsync(Range("r\0\0\u0001", "s"), rawKey),
            await SectionAsync(TransactionalRange("x\0\0\u0001", "y"), transactionalKey),
        ];
        var keyspace = new SavedKeyspace(0, "DEFAULT", default);
        var content = new Content([keyspace], new Dictionary<string, string>(), [], sections);
        await files.WriteManifestAsync(Samples.Summary, content, default);

        async Task<Section> SectionAsync(RowRange range, string key)
        {
            var rows = new ArrayBufferWriter<byte>();
            PackedRow.Write(rows, Bytes(key).Span, "value"u8, livesUntil: 0);
            var file = await files.WriteRowsAsync(rows.WrittenMemory, RowSum.Of(rows.WrittenSpan), default);
            return new Section(range, [new Part(range.Start, range.End, file)]);
        }
    }

    /// <summary>Returns a value for the family default, which ends like a raw value that expired in 1970.</summary>
    private static string LongValue(string text) => text.PadRight(300, '.') + "\0\0\0\0\0\0\0\u0005\u0001";

    private static async Task PutAllAsync(TikvClient client, string text, string[]? keys = null)
    {
        foreach (var key in (keys ?? _keys).Select(Bytes))
        {
            var startTs = await client.Admin.GetTimestampAsync();
            var prewrite = new PrewriteRequest
            {
                Context = _noKeyspace,
                Mutations =
                {
                    new Mutation { Key = key, Value = Bytes(LongValue(text)) },
                },
                PrimaryLock = key,
                StartVersion = startTs,
                LockTtl = 60_000,
            };
            Assert.Empty((await AskAsync<PrewriteResponse>(client, key, prewrite.Clone)).Errors);
            var commit = new CommitRequest
            {
                Context = _noKeyspace,
                Keys = { key },
                StartVersion = startTs,
                CommitVersion = await client.Admin.GetTimestampAsync(),
            };
            Assert.Null((await AskAsync<CommitResponse>(client, key, commit.Clone)).Error);
        }
    }

    private static async Task AssertAllAsync(TikvClient client, string text)
    {
        foreach (var key in _keys)
            Assert.Equal(LongValue(text), await GetAsync(client, key));
    }

    private static async Task<string> GetAsync(TikvClient client, string key)
    {
        var request = new GetRequest
        {
            Context = _noKeyspace,
            Key = Bytes(key),
            Version = await client.Admin.GetTimestampAsync(),
        };
        return (await AskAsync<GetResponse>(client, request.Key, request.Clone)).Value.ToStringUtf8();
    }

    private static async Task<MvccInfo> VersionsAsync(TikvClient client, string key)
    {
        var request = new MvccGetByKeyRequest { Context = _noKeyspace, Key = Bytes(key) };
        return (await AskAsync<MvccGetByKeyResponse>(client, request.Key, request.Clone)).Info;
    }

    private static Task<T> AskAsync<T>(TikvClient client, ByteString key, Func<IRegionRequest> build)
        where T : class, IRegionResponse =>
        BulkClient.RunAsync(
            client,
            cluster =>
                cluster.Connection.TxnRouter.SendAsync<T>(cluster.Start("a test's request", default), key, build),
            default
        );
}
