using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Microsoft.FSharp.Core;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests that a shape covers what decides how JSON is read, and that advice discards nothing.</summary>
public sealed class RecordShapeTests : TableTestBase
{
    private enum Status
    {
        Open,
        Paid,
    }

    private enum Renamed
    {
        Open,
        Settled,
    }

    private enum Extended
    {
        Draft,
        Open,
        Paid,
    }

    private enum Labeled
    {
        Open,

        [JsonStringEnumMemberName("done")]
        Paid,
    }

    [Flags]
    [JsonConverter(typeof(JsonStringEnumConverter))]
    private enum Rights
    {
        Read = 1,
        Write = 2,
    }

    [Flags]
    [JsonConverter(typeof(JsonStringEnumConverter))]
    private enum RenamedRights
    {
        Read = 1,
        Edit = 2,
    }

    [Fact]
    public void Member_moves_between_derived_types_and_their_base_without_a_migration() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<Payment[]>(), new Box<Payment[]>(1, [new Card(100), new Cash(50)]));
            var up = Table<Shared[]>();
            var record = (await up.GetAsync(Client, 1))!;
            Assert.Equal([100, 50], record.Value.Select(payment => payment.Amount));
            await PutAsync(up, record with { Id = 2 });
            Assert.Equal([new Card(100), new Cash(50)], (await Table<Payment[]>().GetAsync(Client, 2))!.Value);

            await PutAsync(Table<Shared[]>("down"), record);
            var down = Table<Payment[]>("down");
            await PutAsync(down, (await down.GetAsync(Client, 1))!);
            Assert.Equal(record.Value, (await Table<Shared[]>("down").GetAsync(Client, 1))!.Value);
        });

    [Fact]
    public void Member_that_moves_to_the_base_with_a_new_name_is_renamed() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<Payment>(), new Box<Payment>(1, new Card(100)));
            var error = await RefusalOfAsync(() => Table<Summed>().GetAsync(Client, 1));
            Assert.Contains("table.Migration(1).Rename(\"value.amount\", \"sum\")\n", error);
            var newer = Table<Summed>();
            newer.Migration(1).Rename("value.amount", "sum");
            await PutAsync(newer, new Box<Summed>(2, new SummedCash(50)));
            Assert.Equal(new Cash(50), (await Table<Payment>().GetAsync(Client, 2))!.Value);
            await newer.MigrateAsync(Client);
            Assert.Equal(new SummedCard(100), (await newer.GetAsync(Client, 1))!.Value);
        });

    [Fact]
    public void Step_can_name_an_inherited_member_in_one_derived_type() =>
        Time.Run(async () =>
        {
            var older = Table<Shared[]>();
            await PutAsync(older, new Box<Shared[]>(1, [new SharedCard { Amount = 1 }, new SharedCash { Amount = 2 }]));
            var newer = Table<Payment[]>();
            newer.Migration(1).Convert<int, int>("value.*.[$type=card].amount", n => 100 * n, back: n => n / 100);
            await PutAsync(newer, new Box<Payment[]>(2, [new Card(300)]));
            Assert.Equal(3, (await older.GetAsync(Client, 2))!.Value[0].Amount);
            await newer.MigrateAsync(Client);
            Assert.Equal([new Card(100), new Cash(2)], (await newer.GetAsync(Client, 1))!.Value);
        });

    [Fact]
    public void Older_release_that_meets_a_new_derived_type_or_name_is_told_to_deploy_the_newer_one() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<Payment>(), new Box<Payment>(1, new Cash(1)));
            await ExpectAsync(() => Table<CardOnly>().GetAsync(Client, 1));
            await PutAsync(Table<Dictionary<Extended, int>>("keys"), Counts(Extended.Draft));
            await ExpectAsync(() => Table<Dictionary<Status, int>>("keys").GetAsync(Client, 1));

            static async Task ExpectAsync(Func<Task> read)
            {
                var error = await Assert.ThrowsAnyAsync<TikvException>(read);
                Assert.Contains("deploy that release", error.Message);
                Assert.DoesNotContain("delete", error.Message);
            }
        });

    [Fact]
    public void Only_a_record_that_is_not_JSON_may_be_deleted() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<int>(), new Box<int>(1, 1));
            await Client.RunAsync(t => t.PutAsync(new TupleKey("table:box", "record", 1), "{"));
            var error = await Assert.ThrowsAsync<UnreadableValueException>(() => Table<int>().GetAsync(Client, 1));
            Assert.Contains("DeleteAsync", error.Message);
        });

    [Fact]
    public void Advice_for_a_change_keeps_the_values() =>
        Time.Run(async () =>
        {
            const string Key = ".Rename(\"value.*key.=Paid\", ";
            await ExpectAsync<Dictionary<Status, int>, Dictionary<Renamed, int>>([], Key + "\"=Settled\")");
            await ExpectAsync<Dictionary<Status, int>, Dictionary<Labeled, int>>([], Key + "\"=done\")");
            await ExpectAsync<Dictionary<string, int>, Dictionary<int, int>>([], "<string, string>(\"value.*key\"");
            await ExpectAsync<List<int>, HashSet<int>>([], "\"value\" is stored as list, but is now set");
            await ExpectAsync<SortedSet<int>, int[]>([], "\"value\" is stored as set, but is now list");
            await ExpectAsync<List<int>, Stack<int>>([], "is now stack");
            await ExpectAsync<ByName<Status>, ByName<Labeled>>(new(default), "<string, string>(\"value.status\"");
            await ExpectAsync<ByName<Status?>, ByName<Labeled?>>(new(null), "<string, string>(\"value.status\"");
            await ExpectAsync<ByName<Status>, ByName<Renamed>>(new(default), ".Rename(\"value.status.=Paid\"");
            await ExpectAsync<Card, Wrapped>(new(1), ".Convert<JsonNode, JsonNode>(\"value\"");
            await ExpectAsync<Card, Described>(new(1), "If another member replaces it, use Rename and Convert");
            await ExpectAsync<FSharpOption<Card>, FSharpOption<SummedCard>>(new(new(1)), ".Rename(\"value.amount\"");
            await ExpectAsync<FSharpOption<Card[]>, FSharpOption<SummedCard[]>>(new([]), "JsonNode>(\"value\"");

            async Task ExpectAsync<TOld, TNew>(TOld value, string advice)
            {
                var name = $"{Guid.NewGuid():N}";
                await PutAsync(Table<TOld>(name), new Box<TOld>(1, value));
                var error = await RefusalOfAsync(() => Table<TNew>(name).GetAsync(Client, 1));
                Assert.True(error.Contains(advice) && !error.Contains(".Remove("), error);
            }
        });

    [Fact]
    public void Keys_of_a_dictionary_can_be_renamed_and_converted() =>
        Time.Run(async () =>
        {
            var older = Table<Dictionary<Status, int>>();
            await PutAsync(older, Counts(Status.Paid));
            var newer = Table<Dictionary<Renamed, int>>();
            newer.Migration(1).Rename("value.*key.=Paid", "=Settled");
            await PutAsync(newer, Counts(Renamed.Settled) with { Id = 2 });
            Assert.Equal([Status.Paid], (await older.GetAsync(Client, 2))!.Value.Keys);
            await newer.MigrateAsync(Client);

            var numbered = Table<Dictionary<int, int>>();
            numbered.Migration(1).Rename("value.*key.=Paid", "=Settled");
            numbered.Migration(2).Convert<string, int>("value.*key", name => name.Length);
            Assert.Equal(["Settled".Length], (await numbered.GetAsync(Client, 1))!.Value.Keys);
        });

    [Fact]
    public void Renamed_flag_is_found_among_others() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<Rights>(), new Box<Rights>(1, Rights.Read | Rights.Write));
            var newer = Table<RenamedRights>();
            newer.Migration(1).Rename("value.=Write", "=Edit");
            Assert.Equal(RenamedRights.Read | RenamedRights.Edit, (await newer.GetAsync(Client, 1))!.Value);
        });

    [Fact]
    public void List_gets_no_duplicates_while_older_programs_read_it_as_a_set() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<HashSet<int>>(), new Box<HashSet<int>>(1, [1]));
            var newer = Table<int[]>();
            newer.Migration(1).Convert<JsonNode, JsonNode>("value", json => json, back: json => json);
            await PutAsync(newer, new Box<int[]>(1, [1, 2]));
            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => PutAsync(newer, new Box<int[]>(1, [1, 1]))));
        });

    [Fact]
    public void Options_of_FSharp_are_stored() =>
        Time.Run(async () =>
        {
            await ExpectAsync<FSharpOption<Card>?>(new(new(1)));
            await ExpectAsync<FSharpOption<Card>?>(null);
            await ExpectAsync<FSharpOption<Payment>>(new(new Cash(1)));
            await ExpectAsync<FSharpOption<int>>(new(1));
            await ExpectAsync(FSharpValueOption<Card>.Some(new(1)));
            await ExpectAsync(FSharpValueOption<Card>.None);

            async Task ExpectAsync<T>(T value)
            {
                var table = Table<T>($"{Guid.NewGuid():N}");
                await PutAsync(table, new Box<T>(1, value));
                Assert.Equal(new(1, value), await table.GetAsync(Client, 1));
            }
        });

    [Fact]
    public void Shape_without_details_gets_them_in_a_form_that_its_release_ignores() =>
        Time.Run(async () =>
        {
            const string Members = """
                "":"object","id":"long","value":"list","value.*":"long"
                """;
            const string Details = """
                "id.*null.*.=":"never","value.*null.*.=":"allowed","value.*as.*.=":"list"
                """;
            var key = new TupleKey("table:box");
            await Client.RunAsync(t =>
                t.PutAsync(key, """{"format":1,"revision":1,"key":"(long)","shape":{"members":{""" + Members + "}}}")
            );
            var start = Time.GetUtcNow();
            await PutAsync(Table<int[]>(), new Box<int[]>(1, [1, 1]));
            Assert.InRange(Time.GetUtcNow() - start, TimeSpan.Zero, TimeSpan.FromSeconds(1));
            Assert.Equal(
                """{"members":{""" + Members + "," + Details + """},"addedAt":{}}""",
                JsonNode.Parse((await Client.GetStringAsync(key))!)!["shape"]!.ToJsonString()
            );
            await RefusalOfAsync(() => Table<HashSet<int>>().GetAsync(Client, 1));
        });

    private static TikvTable<Box<T>, int> Table<T>(string name = "box") => new(name, box => box.Id);

    private static Box<Dictionary<T, int>> Counts<T>(T key)
        where T : notnull => new(1, new() { [key] = 1 });

    private sealed record Box<T>(int Id, T Value);

    private sealed record ByName<T>([property: JsonConverter(typeof(JsonStringEnumConverter))] T Status);

    private sealed record Wrapped(Card Money);

    private sealed record Described(string Text);

    [JsonDerivedType(typeof(Card), "card")]
    [JsonDerivedType(typeof(Cash), "cash")]
    private abstract record Payment;

    private sealed record Card(int Amount) : Payment;

    private sealed record Cash(int Amount) : Payment;

    [JsonDerivedType(typeof(OnlyCard), "card")]
    private abstract record CardOnly;

    private sealed record OnlyCard(int Amount) : CardOnly;

    [JsonDerivedType(typeof(SharedCard), "card")]
    [JsonDerivedType(typeof(SharedCash), "cash")]
    private abstract record Shared
    {
        public required int Amount { get; init; }
    }

    private sealed record SharedCard : Shared;

    private sealed record SharedCash : Shared;

    [JsonDerivedType(typeof(SummedCard), "card")]
    [JsonDerivedType(typeof(SummedCash), "cash")]
    private abstract record Summed(int Sum);

    private sealed record SummedCard(int Sum) : Summed(Sum);

    private sealed record SummedCash(int Sum) : Summed(Sum);
}
