using System.IO.Compression;
using System.Text.Json;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Client.Caching;
using TiKvActors.Client.Locks;
using TiKvActors.Client.Queues;
using TiKvActors.Persistence;
using TiKvActors.Persistence.Projections;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Akka.Tests;

/// <summary>Reads the keys and tokens that the client and the Akka plugins of earlier releases have written.</summary>
[Collection(nameof(SharedCluster))]
public sealed class ReleasedLayoutTests(SharedCluster shared)
{
    private const string Folder = "tests/Akka.Tests/golden";

    private static readonly TupleKey _orderKey = new("order", 42, -1.5, true);
    private static readonly Order _order = new("pear", 3);

    /// <summary>Large enough to be stored in chunks.</summary>
    private static readonly string _snapshot = new('s', 600 << 10);

    private sealed record Order(string Item, int Count);

    private sealed record Row(bool IsRaw, byte[] Key, byte[] Value);

    /// <summary>The rows of a keyspace, and the tokens that an application keeps elsewhere.</summary>
    private sealed record Recording(Row[] Rows, string Cookie, string NextPage, long Offset);

    public static TheoryData<string> Releases => Released.In(Folder);

    [Fact]
    public void Fields_of_the_persistence_plugin_never_change() =>
        Released.AssertKept($"{Folder}/schema.txt", Released.SchemaOf(RowsReflection.Descriptor));

    [Fact]
    public void Watch_cursor_keeps_its_text()
    {
        Assert.Equal(new WatchCursor(7, 20, 10), WatchCursor.Parse("20.10.7"));
        Assert.Equal(new WatchCursor(7, 20, 10) { Era = 3, LastCommit = 15 }, WatchCursor.Parse("20.10.3.15.7"));
    }

    /// <summary>Instances of two releases must exclude each other. A recorded lock would have expired.</summary>
    [Fact]
    public async Task Lock_keeps_its_key_and_its_JSON()
    {
        const string Json =
            """{"Holders":[{"Id":"00000000-0000-0000-0000-000000000001","Owner":"ada","Mode":"Exclusive","Token":7,"""
            + "\"Expires\":\"2200-01-01T00:00:00+00:00\"}],\"WriterWaitsUntil\":\"2020-01-01T00:00:00+00:00\"}";
        var client = shared.Cluster.Client;
        await client.Transactions.RunAsync(transaction => transaction.PutAsync("locks/released", Json));

        Assert.Null(await new TikvLockProvider(client).CreateLock("released").TryAcquireAsync());
        var type = LockJson.Default.DistributedLockState;
        Assert.Equal(Json, JsonSerializer.Serialize(JsonSerializer.Deserialize(Json, type)!, type));
        Assert.Equal(["Exclusive", "Shared", "Upgradeable"], Enum.GetNames<LockMode>());
    }

    /// <summary>Jobs wait across an upgrade, and workers of two releases share them.</summary>
    [Fact]
    public async Task Job_keeps_its_keys_and_its_JSON()
    {
        const string Json =
            """{"id":"a","due":"2020-01-01T00:00:00+00:00","value":{"item":"pear"},"state":"Running","""
            + """ "idempotencyKey":"k","attempts":2,"claim":7,"leaseEnd":"2020-01-02T00:00:00+00:00","""
            + """ "error":"failed","traceParent":"t"}""";
        var queue = new TikvQueue<Order>($"{Guid.NewGuid()}");
        var transactions = shared.Cluster.Client.Transactions;
        var job = JobRecord.Serializer.Deserialize<JobRecord>(((TikvBytes)Json).Span)!;

        await transactions.RunAsync(transaction => queue.Store.AddAsync(transaction, job, default));

        var table = $"table:queue:{queue.Name}";
        var stored = await transactions.GetStringAsync(new TupleKey(table, "record", "a"));
        Assert.Equal(Json.Replace(" ", ""), stored);
        var entry = new TupleKey(table, "by:state", 1, job.HeldUntil!.Value, 15, new TupleKey("a"));
        Assert.NotNull(await transactions.GetAsync(entry));
        Assert.Equal(["Waiting", "Running", "Dead", "Blocked"], Enum.GetNames<JobState>());
    }

    /// <summary>A projection that lost its offset would apply all events again.</summary>
    [Fact]
    public async Task Projection_keeps_its_key_and_its_JSON()
    {
        const string Json = """{"rebuild":"00000000-0000-0000-0000-000000000001","isClearing":true,"offset":7}""";
        var client = shared.Cluster.Client;
        await client.Transactions.RunAsync(t => t.PutAsync(new TupleKey("projection", "released"), Json));
        await using var services = new ServiceCollection().BuildServiceProvider();

        var state = await new ProjectionStore("released", client, services, typeof(object)).ReadAsync(default);

        Assert.Equal(new ProjectionState(Guid.Parse("00000000-0000-0000-0000-000000000001"), true, 7), state);
    }

    /// <summary>The tools of another release read these fields.</summary>
    [Fact]
    public void Projection_keeps_the_JSON_of_its_source_and_its_last_step()
    {
        const string Json = """{"source":{"tag":"red","keyPrefix":"akka/"},"advancedAt":"1970-01-01T00:00:00+00:00"}""";

        var state = JsonSerializer.Deserialize(Json, ProjectionJson.Default.ProjectionState);

        Assert.Equal(new ProjectionState(Source: new("red", "akka/"), AdvancedAt: DateTimeOffset.UnixEpoch), state);
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Keys_of_a_release_are_read(string release)
    {
        var file = Path.Combine(Checkout.Root, Folder, release, "keys.json.gz");
        if (Released.IsRecording && !File.Exists(file))
            await RecordAsync(file);
        await using var json = new GZipStream(File.OpenRead(file), CompressionMode.Decompress);
        var recording = (await JsonSerializer.DeserializeAsync<Recording>(json))!;
        var connection = await CreateKeyspaceAsync();
        await using var client = new TikvClient(connection);
        foreach (var (isRaw, key, value) in recording.Rows)
            await (isRaw ? client.Raw.PutAsync(key, value) : client.Transactions.RunAsync(t => t.PutAsync(key, value)));

        Assert.Equal(_order, await client.Raw.GetObjectAsync<Order>(_orderKey));
        Assert.Equal("cached", await new TikvCache(client).GetStringAsync("entry"));
        Assert.Equal(5, await client.Transactions.RunAsync(transaction => transaction.GetCounterAsync("visits")));
        Assert.Equal(2, await new TikvSequence(client.Transactions, "ids", maxBlockSize: 1).NextAsync());
        var page = await client.Raw.ScanPageAsync(new KeyRange("", ""), recording.NextPage);
        Assert.Equal("cache/entry", page.Items[0].KeyString);
        await using var services = WithKeyRing(connection);
        Assert.Equal("ada", services.GetDataProtector("cookies").Unprotect(recording.Cookie));

        await using var app = await StartAsync(connection);
        var entity = app.Entity("a");
        Assert.Equal([_snapshot, "third"], await entity.RecoveredAsync());
        Assert.Equal(["a"], await app.RunAsync(app.Queries.CurrentPersistenceIds()));
        Assert.Equal(["second", "third"], await app.EventsAsync(app.Queries.CurrentAllEvents()));
        var rest = app.Queries.CurrentEventsByTag("red", Offset.Sequence(recording.Offset));
        Assert.Equal(["third"], await app.EventsAsync(rest));
        Assert.Equal(4, await entity.PersistAsync(Red("fourth")));
    }

    private async Task RecordAsync(string file)
    {
        var connection = await CreateKeyspaceAsync();
        await using var client = new TikvClient(connection);
        await client.Raw.PutObjectAsync(_orderKey, _order);
        var decades = new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromDays(80 * 365) };
        await new TikvCache(client).SetStringAsync("entry", "cached", decades);
        await client.Transactions.RunAsync(transaction => transaction.AddToCounterAsync("visits", 5));
        await new TikvSequence(client.Transactions, "ids", maxBlockSize: 1).NextAsync();
        var page = await client.Raw.ScanPageAsync(new KeyRange("", ""), options: new() { Limit = 1 });
        await using var services = WithKeyRing(connection);
        var cookie = services.GetDataProtector("cookies").Protect("ada");

        await using var app = await StartAsync(connection);
        var entity = app.Entity("a");
        await entity.PersistAsync("first", Red("second"));
        await entity.SaveSnapshotAsync(_snapshot);
        await entity.DeleteAsync(1);
        var second = Assert.Single(await app.RunAsync(app.Queries.CurrentEventsByTag("red")));
        await entity.PersistAsync(Red("third"));

        using var snapshot = await client.Transactions.SnapshotAsync();
        var raw = client.Raw.ScanAsync("", "").Select(pair => new Row(true, pair.Key, pair.Value));
        var others = snapshot.ScanAsync("", "").Select(pair => new Row(false, pair.Key, pair.Value));
        var rows = await raw.Concat(others).ToArrayAsync();
        var recording = new Recording(rows, cookie, page.ContinuationToken!, ((Sequence)second.Offset).Value);
        await using var json = new GZipStream(File.Create(file), CompressionLevel.SmallestSize);
        await JsonSerializer.SerializeAsync(json, recording);
    }

    /// <returns>The keyspace's connection string.</returns>
    private async Task<string> CreateKeyspaceAsync()
    {
        var name = $"released-{Random.Shared.Next()}";
        await shared.Cluster.Client.Admin.Keyspaces.CreateAsync(name);
        return $"{shared.Cluster.ConnectionString},keyspace={name}";
    }

    private static ServiceProvider WithKeyRing(string connection) =>
        new ServiceCollection()
            .AddTikvClient(connection)
            .AddDataProtection()
            .PersistKeysToTikv()
            .Services.BuildServiceProvider();

    private static Task<Application> StartAsync(string connection) =>
        Application.StartAsync(akka =>
            akka.WithTikvPersistence(new TikvPersistenceOptions { ConnectionString = connection })
        );

    private static Tagged Red(string payload) => new(payload, ["red"]);
}
