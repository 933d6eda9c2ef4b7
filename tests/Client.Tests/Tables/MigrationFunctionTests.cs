using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests that a migration is right for each record that either release writes, or is refused.</summary>
public sealed class MigrationFunctionTests : TableTestBase
{
    private readonly TikvTable<Priced, int> _older = new("account", a => a.Id);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Member_that_replaces_another_follows_it_until_the_migration_is_active(bool toleratesNull) =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 100));
            var newer = new TikvTable<InCents, int>("account", a => a.Id);
            newer
                .Migration(1)
                .Add("cents", a => toleratesNull ? (int?)(a?["price"]) * 100 : CentsOf(a))
                .Remove("price");
            await PutAsync(newer, new InCents(1, "b", 10_000));
            Assert.Equal(new(1, "b", 100), await _older.GetAsync(Client, 1));
            await PutAsync(_older, new Priced(1, "b", 150));
            Assert.Equal(15_000, (await newer.GetAsync(Client, 1))!.Cents);

            InCents[] writes = [new(1, "b", 15_100), new(2, "new", 500)];
            foreach (var write in writes)
                Assert.Contains("MigrateAsync first", await RefusalOfAsync(() => PutAsync(newer, write)));
            await newer.MigrateAsync(Client);
            await PutAsync(newer, writes);
            Assert.Equal(writes, await newer.ScanAsync(Client).ToListAsync());
        });

    [Fact]
    public void Computed_member_of_an_inserted_record_does_not_go_stale() =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 1));
            var newer = new TikvTable<Both, int>("account", a => a.Id);
            newer.Migration(1).Add("total", CentsOf).Rename("total", "cents");
            await PutAsync(newer, new Both(2, "b", 2, 200));
            await PutAsync(_older, new Priced(2, "b", 3));
            Assert.Equal(300, (await newer.GetAsync(Client, 2))!.Cents);
            await RefusalOfAsync(() => PutAsync(newer, new Both(2, "b", 3, 301)));
        });

    [Fact]
    public void Computed_member_that_the_older_release_has_is_stored() =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 1));
            var both = new TikvTable<Both, int>("account", a => a.Id);
            await PutAsync(both, new Both(2, "b", 2, 200));
            var filled = new TikvTable<Both, int>("account", a => a.Id);
            filled.Migration(1).Add("cents", CentsOf);
            await PutAsync(filled, new Both(3, "c", 3, 7));
            Assert.Equal(7, (await both.GetAsync(Client, 3))!.Cents);

            var replaced = new TikvTable<InCents, int>("account", a => a.Id);
            replaced.Migration(1).Add("cents", CentsOf).Remove("price");
            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => PutAsync(replaced, new InCents(2, "b", 200))));
        });

    [Fact]
    public void Fixed_Add_and_a_Remove_leave_writes_free() =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 100));
            var newer = new TikvTable<InCents, int>("account", a => a.Id);
            newer.Migration(1).Add("cents", _ => 0).Remove("price");
            await PutAsync(newer, new(1, "a", 5), new(2, "b", 6));
            Assert.Equal([new(1, "a", 100), new(2, "b", 0)], await _older.ScanAsync(Client).ToListAsync());
            await PutAsync(_older, new Priced(1, "c", 1));
            Assert.Equal(new(1, "c", 5), await newer.GetAsync(Client, 1));
        });

    [Fact]
    public void Insert_without_a_member_that_older_programs_require_waits_for_the_migration() =>
        Time.Run(async () =>
        {
            await PutAsync(new TikvTable<Strict, int>("account", a => a.Id), new Strict(1, "a", 1) { Unit = "kg" });
            _older.Migration(1).Remove("unit");
            await PutAsync(_older, new Priced(1, "b", 2));
            Assert.Contains("MigrateAsync first", await RefusalOfAsync(() => PutAsync(_older, new Priced(2, "", 0))));
        });

    [Fact]
    public void Member_that_a_conversion_hides_from_older_programs_waits_for_the_migration() =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 1));
            var newer = new TikvTable<Both, int>("account", a => a.Id);
            newer.Migration(1).Convert<JsonNode, JsonNode>("", json => json, back: json => json);
            await PutAsync(newer, new Both(1, "b", 1, 0));
            Assert.Contains("MigrateAsync first", await RefusalOfAsync(() => PutAsync(newer, new Both(1, "b", 1, 5))));
        });

    [Fact]
    public void Function_with_two_results_is_refused_by_reads_and_by_the_migration() =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 1));
            await ExpectAsync(m => m.Add("token", _ => Guid.NewGuid()));
            await ExpectAsync(m => m.Add("token", a => (Guid?)a["key"] ?? Guid.NewGuid()));
            await ExpectAsync(m => m.Add("token", _ => Guid.Empty).Convert<string, Guid>("name", _ => Guid.NewGuid()));
            await PutAsync(_older, new Priced(1, "b", 1));

            async Task ExpectAsync(Action<TableMigration> declare)
            {
                var table = new TikvTable<Stamped, int>("account", a => a.Id);
                declare(table.Migration(1));
                Assert.Contains("two results", await RefusalOfAsync(() => table.GetAsync(Client, 1)));
                Assert.Contains("two results", await RefusalOfAsync(() => table.MigrateAsync(Client)));
            }
        });

    [Fact]
    public void Function_of_a_coarse_clock_is_refused_once_that_has_advanced() =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 1));
            var day = 1;
            var newer = new TikvTable<Both, int>("account", a => a.Id);
            newer.Migration(1).Add("cents", _ => day);
            await newer.GetAsync(Client, 1);
            day++;
            Assert.Contains("two results", await RefusalOfAsync(() => newer.GetAsync(Client, 1)));
        });

    [Fact]
    public void New_member_whose_default_varies_needs_an_Add() =>
        Time.Run(async () =>
        {
            await PutAsync(_older, new Priced(1, "a", 1));
            var unprepared = new TikvTable<Stamped, int>("account", a => a.Id);
            var error = await RefusalOfAsync(() => unprepared.GetAsync(Client, 1));
            Assert.Contains("table.Migration(1).Add(\"token\", _ => …)\n", error);

            var table = new TikvTable<Stamped, int>("account", a => a.Id);
            table.Migration(1).Add("token", _ => Guid.Empty);
            var inserted = new Stamped(2, 2) { Name = "b" };
            await PutAsync(table, inserted);
            Assert.Equal(
                [Guid.Empty, inserted.Token],
                await table.ScanAsync(Client).Select(a => a.Token).ToListAsync()
            );
        });

    private static int? CentsOf(JsonObject account) => (int?)account["price"] * 100;

    private sealed record Priced(int Id, string Name, int Price);

    private sealed record InCents(int Id, string Name, int Cents);

    private sealed record Both(int Id, string Name, int Price, int Cents);

    private sealed record Strict(int Id, string Name, int Price)
    {
        public required string Unit { get; init; }
    }

    private sealed record Stamped(int Id, int Price)
    {
        public int Price { get; } = Price > 0 ? Price : throw new ArgumentOutOfRangeException(nameof(Price));

        public required string Name { get; init; }

        public Guid Token { get; init; } = Guid.NewGuid();

        public List<string> Tags { get; init; } = ["new"];
    }
}
