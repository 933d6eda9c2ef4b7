namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests members that were stored as null, and can no longer be.</summary>
public sealed class NullMemberTests : TableTestBase
{
    [Fact]
    public void Optional_member_that_becomes_required_gets_the_added_value_in_place_of_its_nulls() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<First>(), new Box<First>(1, new()));
            var older = Table<Optional>();
            older.Index("country", box => box.Value.Country).Pending();
            await PutAsync(older, new(2, new(null)), new(3, new("DE")));
            Assert.Contains(
                ".Add(\"value.country\"",
                await RefusalOfAsync(() => Table<Required>().GetAsync(Client, 1))
            );

            var newer = Table<Required>();
            var byCountry = newer.Index("country", box => box.Value.Country);
            newer.Migration(1).Add("value.country", _ => "CH");
            await ExpectAsync();
            await newer.MigrateAsync(Client);
            await byCountry.BuildAsync(Client);
            Assert.Equal(2, await byCountry.CountAsync(Client, new("CH")));
            await newer.RewriteAsync(Client);
            await ExpectAsync();

            async Task ExpectAsync() =>
                Assert.Equal(
                    ["CH", "CH", "DE"],
                    await newer.ScanAsync(Client).Select(b => b.Value.Country).ToListAsync()
                );
        });

    [Fact]
    public void Member_that_could_be_null_from_the_start_needs_a_value_too() =>
        Time.Run(async () =>
        {
            await ExpectAsync<Optional, Required>(new(null), "value.country", "CH", value => value.Country);
            await ExpectAsync<Optional, Plain>(new(null), "value.country", "CH", value => value.Country);
            await ExpectAsync<Optional[], Plain[]>([new(null)], "value.*.country", "CH", value => value[0].Country);
            await ExpectAsync<int?, int>(null, "value", 7, value => value);
            await ExpectAsync<DateTime?, DateTime>(null, "value", DateTime.UnixEpoch, value => value);

            async Task ExpectAsync<TOld, TNew>(TOld old, string path, object added, Func<TNew, object> get)
            {
                var name = $"{Guid.NewGuid():N}";
                await PutAsync(Table<TOld>(name), new Box<TOld>(1, old));
                Assert.Contains($".Add(\"{path}\"", await RefusalOfAsync(() => Table<TNew>(name).GetAsync(Client, 1)));
                var newer = Table<TNew>(name);
                newer.Migration(1).Add(path, _ => added);
                Assert.Equal(added, get((await newer.GetAsync(Client, 1))!.Value));
            }
        });

    [Fact]
    public void Job_with_a_null_gets_the_added_value() =>
        Time.Run(async () =>
        {
            await Client.RunAsync(t => new TikvQueue<Optional>("q").EnqueueAsync(t, new(null), new() { Id = "a" }));
            var newer = new TikvQueue<Required>("q") { ClassName = nameof(Optional) };
            newer.Migration(1).Add("country", _ => "CH");
            await newer.MigrateAsync(Client);
            Assert.Equal("CH", (await newer.GetAsync(Client, "a"))!.GetValue().Country);
        });

    [Fact]
    public void Null_stays_in_a_member_that_can_hold_it_or_whose_conversion_gets_it() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<First>(), new Box<First>(1, new()));
            await PutAsync(Table<Optional>(), new Box<Optional>(2, new(null)));
            var nullable = Table<Optional>();
            nullable.Migration(1).Add("value.country", _ => "CH");
            Assert.Equal(["CH", null], await nullable.ScanAsync(Client).Select(b => b.Value.Country).ToListAsync());

            var converted = Table<Required>();
            converted
                .Migration(1)
                .Add("value.country", _ => "CH")
                .Convert<string?, string>("value.country", c => c ?? "?");
            Assert.Equal(["CH", "?"], await converted.ScanAsync(Client).Select(b => b.Value.Country).ToListAsync());
        });

    [Fact]
    public void Replaced_null_does_not_return_when_the_class_changes_again() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<Optional>(), new Box<Optional>(1, new(null)));
            var required = Table<Required>();
            required.Migration(1).Add("value.country", _ => "CH");
            await required.MigrateAsync(Client);

            var renamed = Table<Renamed>();
            renamed.Migration(1).Add("value.country", _ => "CH");
            renamed.Migration(2).Rename("value.country", "land");
            Assert.Equal("CH", (await renamed.GetAsync(Client, 1))!.Value.Land);

            var relaxed = Table<Optional>();
            relaxed.Migration(1).Add("value.country", _ => "CH");
            Assert.Contains("replacesNull: true", await RefusalOfAsync(() => relaxed.GetAsync(Client, 1)));
            relaxed = Table<Optional>();
            relaxed.Migration(1).Add("value.country", _ => "CH", replacesNull: true);
            Assert.Equal("CH", (await relaxed.GetAsync(Client, 1))!.Value.Country);
        });

    [Fact]
    public void Member_may_begin_to_allow_null_beside_the_older_release() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<Plain>(), new Box<Plain>(1, new("CH")));
            await PutAsync(Table<Optional>(), new Box<Optional>(2, new("DE")));
            Assert.Equal(2, await Table<Plain>().ScanAsync(await ConnectAsync()).CountAsync());
        });

    private static TikvTable<Box<T>, int> Table<T>(string name = "box") => new(name, box => box.Id);

    private sealed record Box<T>(int Id, T Value);

    private sealed record First;

    private sealed record Optional(string? Country);

    private sealed record Plain(string Country = "CH");

    private sealed record Renamed(string Land);

    private sealed record Required
    {
        public required string Country { get; init; }
    }
}
