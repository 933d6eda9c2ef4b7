using System.Text.Json;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests what programs with different classes for one table can do.</summary>
public sealed class ClassChangeTests : TableTestBase
{
    private readonly TikvTable<Account, int> _accounts = new("account", a => a.Id);

    private enum Status
    {
        Open,
        Paid,
    }

    private enum ReorderedStatus
    {
        Draft,
        Open,
        Paid,
    }

    private enum ShortStatus
    {
        Paid,
    }

    private enum RenamedStatus
    {
        Open,
        Settled,
    }

    [Fact]
    public void Renamed_member_is_refused_until_a_migration_declares_it() =>
        Time.Run(async () =>
        {
            await PutAsync(_accounts, new(7, 100), new(8, 500));
            var unprepared = new TikvTable<Renamed, int>("account", a => a.AccountId);
            var error = await RefusalOfAsync(() => unprepared.GetAsync(Client, 7));
            Assert.Contains("table.Migration(1).Rename(\"id\", \"accountId\")", error);
            await RefusalOfAsync(() => PutAsync(unprepared, new Renamed(7, 110)));

            var renamed = new TikvTable<Renamed, int>("account", a => a.AccountId);
            renamed.Migration(1).Rename("id", "accountId");
            await PutAsync(renamed, new Renamed(7, 110));
            Assert.Equal([new(7, 110), new(8, 500)], await _accounts.ScanAsync(Client).ToListAsync());

            await renamed.MigrateAsync(Client);
            await PutAsync(renamed, new Renamed(9, 1));
            Assert.Equal([new(7, 110), new(8, 500), new(9, 1)], await renamed.ScanAsync(Client).ToListAsync());
            Assert.Contains("Migration(1)", await RefusalOfAsync(() => _accounts.GetAsync(Client, 7)));
            await RefusalOfAsync(() => PutAsync(_accounts, new Account(7, 0)));
        });

    [Fact]
    public void Rewrite_resumes_and_lets_programs_drop_the_steps() =>
        Time.Run(async () =>
        {
            var before = new TikvTable<Account, (long, int)>("account", a => (a.Balance, a.Id), isPartitioned: true);
            await PutAsync(before, [.. Enumerable.Range(0, 1200).Select(id => new Account(id, id % 3))]);
            var renamed = Declare();
            renamed.Migration(1).Rename("id", "accountId");
            var later = Declare();
            later.Migration(1);
            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => renamed.RewriteAsync(Client)));
            await renamed.MigrateAsync(Client);
            await RefusalOfAsync(() => later.GetAsync(Client, (0, 0)));

            using var crash = new CancellationTokenSource();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                renamed.RewriteAsync(Client, new Reporter(crash.Cancel), crash.Token)
            );
            Assert.Equal(1200 - 512, (await renamed.RewriteAsync(Client)).Records);
            Assert.Equal(1200, await later.ScanAsync(Client).CountAsync());
            Assert.Equal(1 + 1200, await Client.CountAsync(KeyRange.All));
            Assert.Equal(
                """{"balance":1,"accountId":1,"$migration":1}""",
                await Client.GetStringAsync(new TupleKey("table:account", 1, "record", 1))
            );

            static TikvTable<Renamed, (long, int)> Declare() => new("account", a => (a.Balance, a.AccountId), true);
        });

    [Fact]
    public void Older_program_keeps_the_members_of_a_newer_one_even_with_a_cached_definition() =>
        Time.Run(async () =>
        {
            await PutAsync(_accounts, new Account(7, 100));
            var newer = new TikvTable<Owned, int>("account", a => a.Id);
            var other = await ConnectAsync();
            await other.RunAsync(t => newer.PutAsync(t, new(7, 100, "ada")));
            await PutAsync(_accounts, new Account(7, 90));
            Assert.Equal(new(7, 90, "ada"), await newer.GetAsync(other, 7));
        });

    [Fact]
    public void Member_whose_name_looks_like_a_path_is_kept_and_can_be_renamed() =>
        Time.Run(async () =>
        {
            var dotted = new TikvTable<Dotted, int>("account", a => a.Id);
            await PutAsync(dotted, new Dotted(7, 100, "ada"));
            await PutAsync(_accounts, new Account(7, 90));
            Assert.Equal(new(7, 90, "ada"), await dotted.GetAsync(Client, 7));

            var unprepared = new TikvTable<Owned, int>("account", a => a.Id);
            var error = await RefusalOfAsync(() => unprepared.GetAsync(Client, 7));
            Assert.Contains(".Rename(\"%5Bodata%2Eowner]\", \"owner\")", error);
            var renamed = new TikvTable<Owned, int>("account", a => a.Id);
            renamed.Migration(1).Rename("%5Bodata%2Eowner]", "owner");
            Assert.Equal(new(7, 90, "ada"), await renamed.GetAsync(Client, 7));
        });

    [Fact]
    public void Older_program_changes_a_list_only_if_it_can_tell_the_items_apart() =>
        Time.Run(async () =>
        {
            var older = new TikvTable<Box<Account[]>, int>("box", b => b.Id);
            var newer = new TikvTable<Box<Owned[]>, int>("box", b => b.Id);
            await PutAsync(newer, new Box<Owned[]>(1, [new(1, 10, "ada"), new(2, 20, "bob")]));
            await PutAsync(older, new Box<Account[]>(1, [new(3, 30), new(2, 20), new(1, 10)]));
            await PutAsync(older, new Box<Account[]>(1, [new(3, 31), new(2, 20), new(1, 10)]));
            await PutAsync(older, new Box<Account[]>(1, [new(3, 31), new(2, 20)]));
            var error = await RefusalOfAsync(() => PutAsync(older, new Box<Account[]>(1, [new(2, 21)])));
            Assert.Contains("cannot change $.value", error);
            Assert.Equal([new(3, 31, null), new(2, 20, "bob")], (await newer.GetAsync(Client, 1))!.Value);
        });

    [Fact]
    public void Another_class_with_the_same_table_name_is_refused() =>
        Time.Run(async () =>
        {
            await PutAsync(_accounts, new Account(7, 100));
            var invoices = new TikvTable<Box<string>, int>("account", i => i.Id);
            Assert.Contains(
                "a table of its own",
                await RefusalOfAsync(() => PutAsync(invoices, new Box<string>(7, "")))
            );
            Assert.Equal(100, (await _accounts.GetAsync(Client, 7))!.Balance);
        });

    [Fact]
    public void Changes_of_meaning_name_their_member() =>
        Time.Run(async () =>
        {
            await ExpectAsync<int, string>(1, ".Convert<long, string>(\"value\"");
            await ExpectAsync<int, double>(1, ".Convert<long, double>(\"value\"");
            await ExpectAsync<DateTime, DateTimeOffset>(default, ".Convert<DateTime, DateTimeOffset>(\"value\"");
            await ExpectAsync<Status, ReorderedStatus>(default, "\"value.=Open\" is stored as 0, but is now 1");
            await ExpectAsync<Status, ReorderedStatus>(default, "\"value.=Paid\" is stored as 1, but is now 2");
            await ExpectAsync<Status, ShortStatus>(default, "\"value.=Open\" is stored as 0, but the class lacks it");
            await ExpectAsync<Account[], List<Renamed>>([], ".Rename(\"value.*.id\", \"accountId\")");
            await ExpectAsync<Dictionary<int, Account>, Dictionary<int, Renamed>>([], ".Rename(\"value.*.id\"");
            await ExpectAsync<Account, Strict>(new(1, 1), ".Add(\"value.currency\"");
            await ExpectAsync<Pet, RenamedPet>(new Dog(true), ".Rename(\"value.[$type=dog].barks\", \"isLoud\")");
            await ExpectAsync<Tree, RenamedTree>(new("", []), ".Convert<JsonNode, JsonNode>(\"value\"");

            async Task ExpectAsync<TOld, TNew>(TOld value, string advice)
            {
                var name = $"{Guid.NewGuid():N}";
                await PutAsync(new TikvTable<Box<TOld>, int>(name, b => b.Id), new Box<TOld>(1, value));
                var changed = new TikvTable<Box<TNew>, int>(name, b => b.Id);
                Assert.Contains(advice, await RefusalOfAsync(() => changed.GetAsync(Client, 1)));
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Renamed_value_of_an_enum_keeps_its_meaning(bool isStoredByName) =>
        Time.Run(async () =>
        {
            var json = new JsonSerializerOptions(JsonSerializerDefaults.Web);
            if (isStoredByName)
                json.Converters.Add(new JsonStringEnumConverter());
            var client = (
                await Cluster.ConnectAsync(o => o with { Serializer = new JsonTikvSerializer(json) })
            ).Transactions;
            var older = new TikvTable<Box<Status>, int>("box", b => b.Id);
            await client.RunAsync(t => older.PutAsync(t, new(1, Status.Paid)));
            var unprepared = new TikvTable<Box<RenamedStatus>, int>("box", b => b.Id);
            Assert.Contains(
                ".Rename(\"value.=Paid\", \"=Settled\")",
                await RefusalOfAsync(() => unprepared.GetAsync(client, 1))
            );

            var newer = new TikvTable<Box<RenamedStatus>, int>("box", b => b.Id);
            newer.Migration(1).Rename("value.=Paid", "=Settled");
            await client.RunAsync(t => newer.PutAsync(t, new(2, RenamedStatus.Settled)));
            Assert.Equal(Status.Paid, (await older.GetAsync(client, 2))!.Value);
            await newer.MigrateAsync(client);
            Assert.Equal(RenamedStatus.Settled, (await newer.GetAsync(client, 1))!.Value);
        });

    [Fact]
    public void Value_of_an_enum_cannot_be_removed() =>
        Assert.Contains(
            "use Convert",
            Assert.Throws<ArgumentException>(() => _accounts.Migration(1).Remove("status.=Paid")).Message
        );

    [Fact]
    public void Conversion_gets_nulls() =>
        Time.Run(async () =>
        {
            await PutAsync(new TikvTable<Box<string?>, int>("box", b => b.Id), new(1, null), new(2, "7"));
            var newer = new TikvTable<Box<int>, int>("box", b => b.Id);
            newer.Migration(1).Convert<string?, int>("value", text => text?.Length ?? -1);
            Assert.Equal([new(1, -1), new(2, 1)], await newer.ScanAsync(Client).ToListAsync());
        });

    [Fact]
    public void Misspelled_rename_is_named_in_the_error() =>
        Time.Run(async () =>
        {
            await PutAsync(_accounts, new Account(7, 100));
            var renamed = new TikvTable<Renamed, int>("account", a => a.AccountId);
            renamed.Migration(1).Rename("Id", "AccountId");
            Assert.Contains("Rename(Id, AccountId) names no", await RefusalOfAsync(() => renamed.GetAsync(Client, 7)));
        });

    [Fact]
    public void Older_program_cannot_move_an_object_whose_members_it_lacks() =>
        Time.Run(async () =>
        {
            var newer = new TikvTable<Box<Dictionary<string, Owned>>, int>("box", b => b.Id);
            await PutAsync(newer, new Box<Dictionary<string, Owned>>(1, new() { ["home"] = new(1, 1, "ada") }));
            var older = new TikvTable<Box<Dictionary<string, Account>>, int>("box", b => b.Id);
            var moved = new Box<Dictionary<string, Account>>(1, new() { ["work"] = new(1, 1) });
            Assert.Contains("$.value", await RefusalOfAsync(() => PutAsync(older, moved)));
            await PutAsync(older, moved with { Value = [] });
        });

    [Fact]
    public void Lost_table_is_not_adopted_by_a_class_that_lacks_a_member() =>
        Time.Run(async () =>
        {
            var newer = new TikvTable<Owned, int>("account", a => a.Id);
            await PutAsync(newer, new Owned(7, 1, "ada"));
            await Client.RunAsync(t => t.DeleteAsync(new TupleKey("table:account")));
            Assert.Contains("member \"owner\"", await RefusalOfAsync(() => _accounts.MigrateAsync(Client)));
            await newer.MigrateAsync(Client);
        });

    [Fact]
    public void Step_changes_only_the_derived_type_that_it_names() =>
        Time.Run(async () =>
        {
            var older = new TikvTable<Box<Pet[]>, int>("box", b => b.Id);
            await PutAsync(older, new Box<Pet[]>(1, [new Dog(true), new Seal(true)]));
            var newer = new TikvTable<Box<RenamedPet[]>, int>("box", b => b.Id);
            newer.Migration(1).Rename("value.*.[$type=dog].barks", "isLoud");
            Assert.Equal([new RenamedDog(true), new RenamedSeal(true)], (await newer.GetAsync(Client, 1))!.Value);
        });

    [Fact]
    public void Steps_that_would_lose_values_are_refused() =>
        Time.Run(async () =>
        {
            await PutAsync(new TikvTable<Owned, int>("account", a => a.Id), new Owned(7, 100, "ada"));
            await ExpectAsync(m => m.Rename("owner", "balance"), "would overwrite a stored member");
            await ExpectAsync(m => m.Convert<long, long>("Balance", n => 100 * n), "names no member");

            await PutAsync(new TikvTable<Tree, string>("tree", t => t.Name), new Tree("a", [new("b", [])]));
            var trees = new TikvTable<RenamedTree, string>("tree", t => t.Title);
            trees.Migration(1).Rename("name", "title");
            Assert.Contains(
                "cannot reach into a recursive type",
                await RefusalOfAsync(() => trees.GetAsync(Client, "a"))
            );

            async Task ExpectAsync(Action<TableMigration> declare, string error)
            {
                var table = new TikvTable<Account, int>("account", a => a.Id);
                declare(table.Migration(1));
                Assert.Contains(error, await RefusalOfAsync(() => table.GetAsync(Client, 7)));
            }
        });

    [Fact]
    public void Migration_that_changes_a_key_is_not_activated() =>
        Time.Run(async () =>
        {
            await PutAsync(_accounts, new(0, 100), new(7, 100));
            var shifted = new TikvTable<Account, int>("account", a => a.Id);
            shifted.Migration(1).Convert<int, int>("id", id => 2 * id);
            var error = await Assert.ThrowsAsync<UnreadableValueException>(() => shifted.MigrateAsync(Client));
            Assert.Contains(
                "record (7) of table account cannot be read as Account: it has the key (14)",
                error.Message
            );
            await PutAsync(_accounts, new Account(8, 1));
        });

    [Fact]
    public void Active_migration_cannot_get_other_steps() =>
        Time.Run(async () =>
        {
            await PutAsync(_accounts, new Account(7, 100));
            var renamed = new TikvTable<Renamed, int>("account", a => a.AccountId);
            renamed.Migration(1).Rename("id", "accountId");
            await renamed.MigrateAsync(Client);
            var edited = new TikvTable<Renamed, int>("account", a => a.AccountId);
            edited.Migration(1).Rename("id", "accountId").Convert<long, long>("balance", n => 100 * n);
            Assert.Contains("into a new migration", await RefusalOfAsync(() => edited.GetAsync(Client, 7)));
        });

    [Fact]
    public void Migration_rebuilds_only_the_indexes_whose_values_it_changes() =>
        Time.Run(async () =>
        {
            _accounts.Index("balance", a => a.Balance);
            _accounts.Index("id", a => a.Id);
            await PutAsync(_accounts, new(7, 1), new(8, 5));
            var cents = new TikvTable<Account, int>("account", a => a.Id);
            var byBalance = cents.Index("balance", a => a.Balance);
            cents.Index("id", a => a.Id);
            cents.Migration(1).Convert<long, long>("balance", n => 100 * n, back: n => n / 100);
            Assert.Equal(500, (await cents.GetAsync(Client, 8))!.Balance);
            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => byBalance.CountAsync(Client)));
            await RefusalOfAsync(() => PutAsync(cents, new Account(9, 100)));

            Assert.Equal(2, (await cents.MigrateAsync(Client)).MissingEntries);
            Assert.Equal(8, (await byBalance.ScanAsync(Client, new(500)).SingleAsync()).Id);
            Assert.Equal(2, await byBalance.CountAsync(Client));
        });

    [Fact]
    public void Conversion_writes_only_what_older_programs_can_hold_until_it_is_active() =>
        Time.Run(async () =>
        {
            var older = new TikvTable<Box<int>, int>("box", b => b.Id);
            await PutAsync(older, new Box<int>(1, 5));
            var newer = new TikvTable<Box<decimal>, int>("box", b => b.Id);
            newer.Migration(1).Convert<int, decimal>("value", n => n, back: n => (int)n);
            await PutAsync(newer, new Box<decimal>(1, 6));
            Assert.Equal(6, (await older.GetAsync(Client, 1))!.Value);
            Assert.Contains(
                "MigrateAsync first",
                await RefusalOfAsync(() => PutAsync(newer, new Box<decimal>(1, 6.5m)))
            );
            await newer.MigrateAsync(Client);
            await PutAsync(newer, new Box<decimal>(1, 6.5m));
        });

    [Fact]
    public void Table_of_a_preview_is_refused_and_can_be_dropped() =>
        Time.Run(async () =>
        {
            await Client.RunAsync(t => t.PutAsync(new TupleKey("table:account"), """{"version":1,"holds":{}}"""));
            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => _accounts.GetAsync(Client, 7)));
            Assert.True(await TikvTables.DropAsync(Client, "account"));
            await PutAsync(_accounts, new Account(7, 1));
        });

    private sealed record Account(int Id, long Balance);

    private sealed record Renamed(int AccountId, long Balance);

    private sealed record Owned(int Id, long Balance, string? Owner);

    private sealed record Dotted(int Id, long Balance, [property: JsonPropertyName("[odata.owner]")] string? Owner);

    private sealed record Strict(int Id, long Balance)
    {
        public required string Currency { get; init; }
    }

    private sealed record Box<T>(int Id, T Value);

    private sealed record Tree(string Name, Tree[] Children);

    private sealed record RenamedTree(string Title, RenamedTree[] Children);

    [JsonDerivedType(typeof(Dog), "dog")]
    [JsonDerivedType(typeof(Seal), "seal")]
    private abstract record Pet;

    private sealed record Dog(bool Barks) : Pet;

    private sealed record Seal(bool Barks) : Pet;

    [JsonDerivedType(typeof(RenamedDog), "dog")]
    [JsonDerivedType(typeof(RenamedSeal), "seal")]
    private abstract record RenamedPet;

    private sealed record RenamedDog(bool IsLoud) : RenamedPet;

    private sealed record RenamedSeal(bool Barks) : RenamedPet;
}
