using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>
/// Changes a class at random, release by release, and follows the advice of the errors. Two neighboring releases work
/// beside each other, also during the migration. Each call must agree with a model, or be refused.
/// </summary>
public sealed partial class RandomClassChangeTests
{
    private const int SeedsPerTest = 8;

    public static TheoryData<int> FirstSeeds =>
        [.. Enumerable.Range(0, Tier.Count(1, 10)).Select(test => 1 + test * SeedsPerTest)];

    [Theory]
    [MemberData(nameof(FirstSeeds))]
    public void Neighboring_releases_lose_nothing_while_their_class_changes(int firstSeed)
    {
        var isReplay = int.TryParse(Environment.GetEnvironmentVariable("TKV_SEED"), out var only);
        var outcomes = new HashSet<string>();
        foreach (var seed in isReplay ? [only] : Enumerable.Range(firstSeed, SeedsPerTest))
        {
            var failure = Record.Exception(new Releases(seed, outcomes).Run);
            Assert.True(failure is null, $"TKV_SEED={seed}: {failure}");
        }

        HashSet<string> expected = ["Rename", "Add", "Remove", "Convert", "older is shut out", "newer waits"];
        Assert.Superset(isReplay ? [] : expected, outcomes);
    }

    [GeneratedRegex("""\.(Rename|Add|Remove|Convert)(?:<[^>]*>)?\("([^"]*)"(?:, "([^"]*)")?""")]
    private static partial Regex AdvisedStep { get; }

    private sealed record Release(GeneratedMember Class, GeneratedProgram Program, ITransactionClient Client);

    private sealed class Releases(int seed, HashSet<string> outcomes)
    {
        private const int Records = 4;

        private readonly VirtualTime _time = new();
        private readonly Random _random = new(seed);
        private readonly List<List<Action<TableMigration>>> _migrations = [];
        private readonly Dictionary<int, JsonObject> _model = [];
        private int _counter;

        /// <summary>True while the older release may be refused, because the migration has begun.</summary>
        private bool _isOlderShutOut;

        /// <summary>True while the newer release may be refused, because it cannot write the older form.</summary>
        private bool _mayNewerWait;

        private static GeneratedMember Id => new(GeneratedProgram.Key, GeneratedProgram.Key, MemberKind.Number);

        public void Run() =>
            _time.Run(async () =>
            {
                var cluster = new FakeCluster { Time = _time };
                var indexed = NewMember(depth: 2) with { Identity = GeneratedProgram.Indexed };
                GeneratedMember first = new("", "", MemberKind.Object)
                {
                    Members = [Id, indexed, NewMember(0), NewMember(0)],
                };
                var older = new Release(
                    first,
                    GeneratedProgram.Create(first, []),
                    (await cluster.ConnectAsync()).Transactions
                );
                await WorkAsync(older, older, calls: 10);
                for (var release = 0; release < 10; release++)
                {
                    var client = (await cluster.ConnectAsync()).Transactions;
                    var migrations = _migrations.Count;
                    var newer = await DevelopAsync(older.Class, Change(older.Class), client);
                    await WorkAsync(older, newer, calls: 15);
                    // A release that is rolled back leaves the table to the older one, with all of its values.
                    await CheckAllAsync(older);

                    _isOlderShutOut = _migrations.Count > migrations;
                    await Task.WhenAll(newer.Program.MigrateAsync(client), WorkAsync(older, newer, calls: 15));
                    _mayNewerWait = false;
                    await Task.WhenAll(
                        OneIn(3) ? newer.Program.RewriteAsync(client) : Task.CompletedTask,
                        WorkAsync(older, newer, calls: 10)
                    );
                    await CheckAllAsync(newer);
                    _isOlderShutOut = false;
                    older = newer;
                }
            });

        private bool OneIn(int times) => _random.Next(times) == 0;

        private static JsonNode? Convert(JsonNode? json, GeneratedMember source, GeneratedMember target) =>
            json is null ? null : target.ToJson(source.ToModel(json));

        private T Pick<T>(IEnumerable<T> items) => _random.GetItems(items.ToArray(), 1)[0];

        private GeneratedMember NewMember(int depth)
        {
            var name = $"m{++_counter}";
            var member = new GeneratedMember(name, name, (MemberKind)_random.Next(depth < 2 ? 5 : 3));
            return member.IsScalar
                ? member
                : member with
                {
                    Members = [Id, NewMember(depth + 1), NewMember(depth + 1)],
                };
        }

        private GeneratedMember Change(GeneratedMember root)
        {
            var member = Pick(root.Descendants.Where(m => m.Identity != GeneratedProgram.Key));
            var owner = Pick(root.Descendants.Prepend(root).Where(m => !m.IsScalar));
            var added = NewMember(depth: owner == root ? 0 : 2);
            return _random.Next(6) switch
            {
                0 or 1 => root.Replace(member, member with { Name = $"m{++_counter}" }),
                // Older programs can't read the records of one that lacks a required member.
                2
                    when member.Identity != GeneratedProgram.Indexed
                        && !member.Descendants.Append(member).Any(m => m.IsRequired) => root.Replace(member, null),
                3 when member.Kind == MemberKind.Enum && OneIn(2) => root.Replace(
                    member,
                    member with
                    {
                        Offset = member.Offset + 1,
                    }
                ),
                3 when member.IsScalar => root.Replace(
                    member,
                    member with
                    {
                        Kind = (MemberKind)((int)(member.Kind + 1) % 3),
                    }
                ),
                _ => root.Replace(
                    owner,
                    owner with
                    {
                        Members = [.. owner.Members, added with { IsRequired = added.IsScalar && OneIn(2) }],
                    }
                ),
            };
        }

        /// <summary>Adds the advised steps to a new migration, until the class can read the table.</summary>
        private async Task<Release> DevelopAsync(
            GeneratedMember before,
            GeneratedMember after,
            ITransactionClient client
        )
        {
            List<Action<TableMigration>> steps = [];
            while (true)
            {
                var program = GeneratedProgram.Create(after, _migrations);
                var error = await Record.ExceptionAsync(() => program.GetAsync(client, 0));
                if (error is null)
                    return new(after, program, client);
                Assert.True(error is TableDefinitionException && steps.Count < 10, $"{error}");
                if (steps.Count == 0)
                    _migrations.Add(steps);
                Assert.Contains($"table.Migration({_migrations.Count})", error.Message);
                steps.Add(
                    AdvisedStep
                        .Matches(error.Message)
                        .Select(step => Follow(step, before, after))
                        .First(step => step is not null)!
                );
            }
        }

        /// <summary>Checks an advised step, as its developer would, and supplies its functions.</summary>
        /// <returns>Null if the step is a wrong guess.</returns>
        private Action<TableMigration>? Follow(Match advice, GeneratedMember before, GeneratedMember after)
        {
            var (kind, path, newName) = (advice.Groups[1].Value, advice.Groups[2].Value, advice.Groups[3].Value);
            var name = path.Split('.')[^1];
            var old = before.Descendants.FirstOrDefault(member => member.Name == name);
            var now = after.Descendants.FirstOrDefault(member =>
                member.Name == name || member.Identity == old?.Identity
            );
            outcomes.Add(kind);
            if (now is null)
                return migration => migration.Remove(path);
            switch (kind)
            {
                case "Rename" when now.Name == newName:
                    return migration => migration.Rename(path, newName);
                case "Add":
                    return migration => migration.Add(path, _ => now.ToJson(null));
                case "Convert":
                    Func<JsonNode?, JsonNode?>? back = OneIn(3) ? null : json => Convert(json, now, old!);
                    var changesIndex = now.Identity == GeneratedProgram.Indexed && now.Offset > 0;
                    back = changesIndex && old!.Kind != now.Kind ? null : back;
                    _mayNewerWait = back is null || old!.Kind == now.Kind;
                    return migration => migration.Convert(path, json => Convert(json, old!, now), back);
                default:
                    return null;
            }
        }

        private async Task WorkAsync(Release older, Release newer, int calls)
        {
            for (var i = 0; i < calls; i++)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(_random.Next(1000)), _time);
                var release = OneIn(2) ? older : newer;
                var id = _random.Next(Records);
                try
                {
                    await CheckAsync(release, id);
                    await (OneIn(4) ? CheckIndexAsync(release) : EditAsync(release, id));
                }
                catch (TableDefinitionException e) when (e.Message.Contains("cannot change"))
                {
                    outcomes.Add("list is ambiguous");
                }
                catch (TikvException e)
                    when (e is TableDefinitionException or IndexNotReadyException
                        && (release == older ? _isOlderShutOut : _mayNewerWait)
                    )
                {
                    outcomes.Add(release == older ? "older is shut out" : "newer waits");
                }
            }
        }

        private async Task EditAsync(Release release, int id)
        {
            var record = _model.GetValueOrDefault(id)?.DeepClone().AsObject() ?? new() { [GeneratedProgram.Key] = id };
            record[GeneratedProgram.Indexed] ??= 0;
            for (var edits = _random.Next(4); edits >= 0; edits--)
                Edit(release.Class, record);
            await release.Client.RunAsync(transaction =>
                release.Program.PutAsync(transaction, release.Class.ToJson(record)!)
            );
            _model[id] = record;
        }

        private void Edit(GeneratedMember owner, JsonObject model)
        {
            var member = Pick(owner.Members);
            if (member.Identity == GeneratedProgram.Key)
                return;
            if (member.IsScalar)
            {
                model[member.Identity] = _random.Next(GeneratedMember.EnumValues);
            }
            else if (member.Kind == MemberKind.Object)
            {
                Edit(member, (model[member.Identity] ??= NewObject()).AsObject());
            }
            else
            {
                var items = (model[member.Identity] ??= new JsonArray()).AsArray();
                if (items.Count == 0 || OneIn(3))
                    items.Insert(_random.Next(items.Count + 1), NewObject());
                var item = Pick(items)!;
                if (OneIn(4))
                    items.Remove(item);
                else
                    Edit(member, item.AsObject());
            }

            JsonObject NewObject() => new() { [GeneratedProgram.Key] = ++_counter };
        }

        private async Task CheckAllAsync(Release release)
        {
            for (var id = 0; id < Records; id++)
                await CheckAsync(release, id);
            await CheckIndexAsync(release);
        }

        private async Task CheckAsync(Release release, int id)
        {
            var stored = await release.Program.GetAsync(release.Client, id);
            Assert.Equal(release.Class.ToJson(_model.GetValueOrDefault(id))?.ToJsonString(), stored?.ToJsonString());
        }

        private async Task CheckIndexAsync(Release release)
        {
            var value = _random.Next(GeneratedMember.EnumValues);
            var member = release.Class.Members.Single(m => m.Identity == GeneratedProgram.Indexed);
            var found = await release.Program.FindAsync(
                release.Client,
                int.Parse($"{member.ToJson(value)}", provider: null)
            );
            Assert.Equal(_model.Keys.Where(id => (int)_model[id][member.Identity]! == value).Order(), found);
        }
    }
}
