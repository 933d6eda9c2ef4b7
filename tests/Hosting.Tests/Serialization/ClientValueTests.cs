using System.Collections;
using System.Text.Json;
using Akka.Actor;
using Akka.Serialization;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;
using TiKvActors.ActorProtocol;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Client.Locks;
using TiKvActors.Hosting.Serialization;
using TiKvActors.Persistence;

namespace TiKvActors.Hosting.Tests.Serialization;

/// <summary>Sends the public values of the client packages through the serializers that applications use.</summary>
public sealed class ClientValueTests(HyperionTests.Node node) : IClassFixture<HyperionTests.Node>
{
    private const string Json = "System.Text.Json";
    private const string Stored = nameof(JsonTikvSerializer);
    private const string Newtonsoft = "Akka's JSON";
    private const string Hyperion = "Akka's Hyperion";
    private const string AllowList = nameof(TikvHyperion);

    private static readonly byte[] _binary = [0, 0xFF, 0x80, 7];
    private static readonly TikvBytes _slice = _binary.AsMemory(1, 2);
    private static readonly TupleKey _tuple = new("order", 200, _binary, 1.5f, null, new TupleKey(true));
    private static readonly WatchCursor _cursor = WatchCursor.Parse("9.8.7.6.5");
    private static readonly DateTimeOffset _time = DateTimeOffset.UnixEpoch.AddYears(50);
    private static readonly KeyChange _change = new(ChangeKind.Delete, _tuple, _slice) { PreviousValue = "" };
    private static readonly BackupSection _section = new("shop", KeyKinds.Raw, _slice, _tuple, 1, 2, ulong.MaxValue);
    private static readonly RestoreWindow _window = new(1 << 30, 1L << 31) { FromLead = 1000, ToLead = 2000 };
    private static readonly UserGrant _grant = new("ada", Privilege.Write, "shop");
    private static readonly KeyspaceLimits _limits = new("shop", 0, 2, 3);
    private static readonly BackupInfo _backup = new()
    {
        Name = "monday",
        State = BackupState.Unfinished,
        Time = _time,
        Access = new AccessInfo(true, ListOf(_grant), ListOf(_limits)),
    };

    private static readonly object[] _values =
    [
        _slice,
        _tuple,
        _cursor,
        _change,
        _section,
        _window,
        _grant,
        _limits,
        _backup,
        default(TikvBytes),
        default(TupleKey),
        default(WatchCursor),
        (RequestBytes)_binary,
        KeyRange.Prefix(_tuple),
        new Pair(_binary, [1]),
        new Page<Pair<string>>(ListOf(new Pair<string>(_slice, "figs")), "next"),
        new Pair<int>(_slice, 7),
        new IndexViolation(_tuple, "duplicate"),
        new TableReport { Records = 1 },
        new Versioned<string>("figs", "00"),
        Descending.Of(7),
        new RecordChange<string>(_tuple, "figs", null, 7),
        new TableUpdate<string>(UpdateKind.Changes, ListOf(new RecordChange<string>(_tuple, null, "figs", 7)), _cursor),
        new RawKeyValue(_tuple, _slice, TimeSpan.FromDays(1)),
        new RawTtl(TimeSpan.Zero),
        new RawCasResult(true, _binary),
        new RawChecksum(ulong.MaxValue, 2, 3),
        new RawRange(_tuple, _slice),
        new TikvLeader("ada", 1),
        new QueueStatus(1, TimeSpan.FromSeconds(2), 3, 4, 5),
        new DeadLetter("a", 2, "failed", _slice),
        new ProjectionStatus(1, "failed"),
        new WatchUpdate(UpdateKind.Progress, ListOf(_change), _cursor) { IsPartial = true },
        new WatchOptions { From = _cursor },
        new ScanOptions { Limit = 1, Reverse = true },
        new SnapshotOptions { ReplicaRead = ReplicaRead.Mixed },
        new TransactionOptions { Isolation = TransactionIsolation.Snapshot },
        new AccessInfo(true, ListOf(_grant), ListOf(_limits)),
        new KeyspaceInfo(1, "shop", KeyspaceState.Disabled, _time),
        new SitePlan(ListOf("a"), "a", SurvivalGoal.Node, 3) { Keyspace = "shop" },
        new LogBackupTask { Name = "log", Location = "s3://logs" },
        new BackupSchedule
        {
            Name = "daily",
            Cron = "0 0 * * *",
            Location = "s3://backups",
        },
        new ScheduledBackup(
            new()
            {
                Name = "monday",
                Keys = 1,
                EndedAt = 2,
            }
        ),
        new SectionComparison(_section, _section),
        new RestoreResult(_backup, ListOf(_section)),
        new ImportInfo(1, "load", "running", 2, 3, _time),
        new BackupLogInfo("log", 1, "all", ListOf(_window), 2, ListOf("gap")),
        new TransferProgress("copy", 1, 2, 3),
        new JournalCopyTotals(1, 2, 3),
    ];

    /// <summary>Options are exempt, because most of them hold services or callbacks.</summary>
    [Fact]
    public void Each_public_struct_and_record_has_an_example()
    {
        Type[] packages = [typeof(TupleKey), typeof(BackupInfo), typeof(JournalCopyTotals), typeof(RequestBytes)];
        var names = packages
            .SelectMany(type => type.Assembly.ExportedTypes)
            .Where(type => type is { IsValueType: true, IsEnum: false } || type.GetMethod("<Clone>$") is not null)
            .Select(type => type.Name)
            .Where(name => !name.EndsWith("Options", StringComparison.Ordinal));
        Assert.Empty(names.Except(_values.Select(value => value.GetType().Name)));
    }

    [Theory]
    [InlineData(Json)]
    [InlineData(Stored)]
    [InlineData(Newtonsoft)]
    [InlineData(Hyperion)]
    [InlineData(AllowList)]
    public void Value_survives_alone_and_in_an_object(string serializer) => Assert.All(_values, value =>
        {
            // This contains a type of protobuf, which the list refuses when the application starts.
            if (serializer == AllowList && value is RequestBytes)
            {
                Assert.Throws<ArgumentException>(() => TikvHyperion.Allow(value.GetType()));
                return;
            }

            var holder = Activator.CreateInstance(typeof(Holder<>).MakeGenericType(value.GetType()), value)!;
            Assert.Equal(Describe(value), Describe(Copy(serializer, value)));
            Assert.Equal(Describe(holder), Describe(Copy(serializer, holder)));
        });

    [Theory]
    [InlineData(Json)]
    [InlineData(Newtonsoft)]
    [InlineData(Hyperion)]
    [InlineData(AllowList)]
    public void Key_of_a_dictionary_survives_or_is_refused(string serializer)
    {
        Assert.Equal(_tuple, CopyKey(_tuple));
        Assert.Equal(_cursor, CopyKey(_cursor));
        Assert.Equal("é", CopyKey<TikvBytes>("é"));
        if (serializer == Newtonsoft)
            Assert.Throws<ArgumentNullException>(() => CopyKey(_slice));
        else
            Assert.Equal(_slice, CopyKey(_slice));

        T CopyKey<T>(T key)
            where T : notnull =>
            Copy(serializer, new Holder<Dictionary<T, string>>(new() { [key] = "" })).Value.Keys.Single();
    }

    [Theory]
    [InlineData(Json)]
    [InlineData(Newtonsoft)]
    public void Backup_key_is_not_read_from_JSON(string serializer) =>
        Assert.NotNull(Record.Exception(() => Copy(serializer, new BackupKey(new byte[32]))));

    /// <summary>The declared types don't show which classes the calls put behind their interfaces.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Results_of_real_calls_survive()
    {
        using var directory = new TemporaryDirectory();
        await using var cluster = await TikvTestCluster.StartAsync(
            new() { ConfigureNode = options => options.Site = "a", Nodes = 3 }
        );
        var results = await ClientResults.CollectAsync(cluster.Client, directory.Path);
        Assert.All([Newtonsoft, Hyperion, Stored], serializer =>
            Assert.All(results, result => Assert.Equal(Describe(result), Describe(Copy(serializer, result))))
        );

        var clock = await cluster.Client.GetClockAsync();
        Assert.All([Newtonsoft, Hyperion], serializer =>
        {
            var copy = Copy(serializer, clock);
            Assert.Equal((clock.Time, clock.Timeline), (copy.Time, copy.Timeline));
        });
    }

    [Fact]
    public async Task Endpoint_returns_a_typed_page()
    {
        var page = new Page<Pair<TupleKey>>([new(_slice, _tuple)], "next");
        var builder = WebApplication.CreateSlimBuilder(["--urls", "http://127.0.0.1:0"]);
        builder.Logging.ClearProviders();
        await using var application = builder.Build();
        application.MapGet("/page", () => page);
        application.MapGet("/other", () => "ok");
        await application.StartAsync();

        using var http = new HttpClient { BaseAddress = new Uri(application.Urls.Single()) };
        Assert.Equal("ok", await http.GetStringAsync("/other"));
        Assert.Equal(Describe(page), Describe(await http.GetFromJsonAsync("/page", page.GetType())));
    }

    private static List<T> ListOf<T>(T item) => [item];

    /// <summary>Returns all that an application can see of a value. Records compare their lists by reference.</summary>
    private static string Describe(object? value) =>
        value switch
        {
            null => "null",
            TikvBytes bytes => Convert.ToHexString(bytes.Span),
            RequestBytes bytes => Convert.ToHexString(bytes.Span),
            string or bool or IFormattable or TupleKey or WatchCursor or RestoreWindow =>
                $"{value.GetType().Name} {value}",
            IEnumerable items => $"[{string.Join(", ", items.Cast<object>().Select(Describe))}]",
            _ => Describe(
                value.GetType().GetProperties().Where(p => !p.GetMethod!.IsStatic).Select(p => p.GetValue(value))
            ),
        };

    private static T? Store<T>(T value) =>
        JsonTikvSerializer.Default.Deserialize<T>(JsonTikvSerializer.Default.Serialize(value));

    private T Copy<T>(string serializer, T value)
        where T : notnull
    {
        var system = (ExtendedActorSystem)node.System;
        var type = value.GetType();
        if (serializer == Json)
            return (T)JsonSerializer.Deserialize(JsonSerializer.Serialize(value, type), type)!;
        if (serializer == Stored)
            return (T)Store((dynamic)value);
        if (serializer == AllowList)
        {
            var codec = new HyperionCodec(new AllowedTypes([type]));
            return (T)codec.Read(codec.Write(value, system), system);
        }

        Serializer akka =
            serializer == Hyperion ? new HyperionSerializer(system) : new NewtonSoftJsonSerializer(system);
        return (T)akka.FromBinary(akka.ToBinary(value), type: null);
    }

    public sealed record Holder<T>(T Value);
}
