using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>
/// Changes a class and the function of its unique index at random, release by release, and follows the advice of the
/// errors. Two neighboring releases work beside each other, also during a change and after one that fails. Each call
/// must agree with a model, or be refused.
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

        HashSet<string> expected =
        [
            "Rename",
            "Add",
            "Remove",
            "Convert",
            "computed",
            "replaced",
            "nulls are replaced",
            "migration fails",
            "older is shut out",
            "newer waits",
            "function changes in place",
            "function has two versions",
            "duplicate is refused",
            "duplicates stop the migration",
            "duplicates stop the build",
        ];
        // Eight seeds need not reach every outcome. The first ones show that the generator can.
        Assert.Superset(isReplay || firstSeed > 1 ? [] : expected, outcomes);
    }

    /// <summary>Matches an advised step, or a member for which the developer has to choose one.</summary>
    [GeneratedRegex(
        """\.(?<step>Rename|Add|Remove|Convert)(<[^>]*>)?\("(?<path>[^"]*)"|"""
            + """ "(?<path>[^"]*)" is stored, but the class lacks it\."""
    )]
    private static partial Regex Advice { get; }

    [GeneratedRegex(@"the step Add\((?<path>[^)]*)\).*replacesNull")]
    private static partial Regex NullAdvice { get; }

    /// <param name="Steps">Those that the developer declares without being told.</param>
    private sealed record ClassChange(GeneratedMember Class, params Action<TableMigration>[] Steps);

    private sealed record Release(
        GeneratedMember Class,
        UniqueFunction[] Functions,
        GeneratedProgram Program,
        ITransactionClient Client
    )
    {
        public GeneratedMember Indexed => Class.Members.Single(m => m.Identity == GeneratedProgram.Indexed);

        /// <summary>Returns what a function gives in this release for a record of the model.</summary>
        public (int, int) ValueOf(JsonObject record, UniqueFunction function) =>
            function.Of(
                (int)record[GeneratedProgram.Key]!,
                GeneratedMember.ParseNumber($"{Indexed.ToJson(record[GeneratedProgram.Indexed])}")
            );

        public bool HasDuplicates(ICollection<JsonObject> records) =>
            Functions.Any(function => records.DistinctBy(record => ValueOf(record, function)).Count() < records.Count);
    }

    private sealed class Releases(int seed, HashSet<string> outcomes)
    {
        private const int Records = 4;

        private readonly VirtualTime _time = new();
        private readonly Random _random = new(seed);
        private readonly List<List<Action<TableMigration>>> _migrations = [];
        private readonly Dictionary<int, JsonObject> _model = [];

        /// <summary>The paths whose Add says that it replaces nulls, because an error has asked for that.</summary>
        private readonly HashSet<string> _pinned = [];
        private int _counter;

        /// <summary>True while the older release may be refused, because the migration has begun.</summary>
        private bool _isOlderShutOut;

        /// <summary>True while the newer release may be refused, because it cannot write the older form.</summary>
        private bool _mayNewerWait;

        /// <summary>Gives a record of the model the members that the newer release's migration computes.</summary>
        private Action<JsonObject>? _compute;

        private static GeneratedMember Id => new(GeneratedProgram.Key, GeneratedProgram.Key, MemberKind.Number);

        public void Run() =>
            _time.Run(async () =>
            {
                var cluster = new FakeCluster { Time = _time };
                var indexed = NewMember(depth: 2) with
                {
                    Identity = GeneratedProgram.Indexed,
                    Kind = NextKind(isIndexed: true),
                    Offset = _random.Next(2),
                };
                GeneratedMember first = new("", "", MemberKind.Object)
                {
                    Members = [Id, indexed, NewMember(0), NewMember(0)],
                };
                UniqueFunction[] functions = [new(Version: 1, Divisor: _random.Next(1, 3), Shift: 0)];
                var older = new Release(
                    first,
                    functions,
                    GeneratedProgram.Create(first, [], functions),
                    (await cluster.ConnectAsync()).Transactions
                );
                await WorkAsync(older, older, calls: 10);
                for (var release = 0; release < 10; release++)
                {
                    var client = (await cluster.ConnectAsync()).Transactions;
                    var migrations = _migrations.Count;
                    functions = ChangeFunction(older.Functions[^1]);
                    var newer = await DevelopAsync(older.Class, Change(older.Class), functions, client);
                    await WorkAsync(older, newer, calls: 15);
                    // A release that is rolled back leaves the table to the older one, with all of its values.
                    await CheckAllAsync(older);
                    if (OneIn(3) && _model.Count > 0)
                    {
                        await FailToMigrateAsync(newer);
                        await WorkAsync(older, newer, calls: 5);
                    }

                    await ApplyAsync(
                        "migration",
                        newer.Program.MigrateAsync,
                        older,
                        newer,
                        _migrations.Count > migrations
                    );
                    if (functions[^1] != older.Functions[^1])
                        await ApplyAsync("build", newer.Program.BuildAsync, older, newer, shutsOut: true);
                    _mayNewerWait = false;
                    await Task.WhenAll(
                        OneIn(3) ? newer.Program.RewriteAsync(client) : Task.CompletedTask,
                        WorkAsync(older, newer, calls: 10)
                    );
                    await CheckAllAsync(newer);
                    _isOlderShutOut = false;
                    _compute = null;
                    older = newer;
                }
            });

        private bool OneIn(int times) => _random.Next(times) == 0;

        private static JsonNode? Convert(JsonNode? json, GeneratedMember source, GeneratedMember target) =>
            json is null ? null : target.ToJson(source.ToModel(json));

        private T Pick<T>(IEnumerable<T> items) => _random.GetItems(items.ToArray(), 1)[0];

        /// <summary>Returns a kind of scalar. The functions of the indexes need a number.</summary>
        private MemberKind NextKind(bool isIndexed, MemberKind? except = null) =>
            Pick(
                Enum.GetValues<MemberKind>()
                    .Where(k => k != except && k < (isIndexed ? MemberKind.Time : MemberKind.Object))
            );

        private GeneratedMember NewMember(int depth)
        {
            var name = $"m{++_counter}";
            var member = new GeneratedMember(name, name, (MemberKind)_random.Next(depth < 2 ? 7 : 5));
            return member.IsScalar
                ? member
                : member with
                {
                    Members = [Id, NewMember(depth + 1), NewMember(depth + 1)],
                };
        }

        /// <summary>Returns the versions of the unique index that the next release declares.</summary>
        private UniqueFunction[] ChangeFunction(UniqueFunction old)
        {
            if (!OneIn(3))
                return [old];
            var next = old with { Divisor = _random.Next(1, 3), Shift = old.Shift + 1000 };
            var isInPlace = OneIn(2);
            outcomes.Add(isInPlace ? "function changes in place" : "function has two versions");
            _mayNewerWait = isInPlace;
            return isInPlace ? [next] : [old, next with { Version = old.Version + 1 }];
        }

        /// <summary>Runs a change beside the work of both releases, and again if duplicates have stopped it.</summary>
        private async Task ApplyAsync(
            string name,
            Func<ITransactionClient, Task> change,
            Release older,
            Release newer,
            bool shutsOut
        )
        {
            var wasOlderShutOut = _isOlderShutOut;
            while (true)
            {
                _isOlderShutOut |= shutsOut;
                var running = Record.ExceptionAsync(() => change(newer.Client)).AsTask();
                await WorkAsync(older, newer, calls: 15);
                while (!running.IsCompleted)
                    await WorkAsync(older, newer, calls: 1);
                if (await running is not { } error)
                    return;
                Assert.True(error is IndexBuildException, $"{error}");
                outcomes.Add($"duplicates stop the {name}");
                _isOlderShutOut = wasOlderShutOut;
                var survivor = wasOlderShutOut ? newer : older;
                await CheckAllAsync(survivor);
                await WorkAsync(older, newer, calls: 5);
                foreach (var violation in ((IndexBuildException)error).Report.Violations)
                {
                    var id = violation.Key.Get<int>(0);
                    await survivor.Client.RunAsync(transaction => survivor.Program.DeleteAsync(transaction, id));
                    _model.Remove(id);
                }
            }
        }

        private ClassChange Change(GeneratedMember root)
        {
            var member = OneIn(3)
                ? root.Members.Single(m => m.Identity == GeneratedProgram.Indexed)
                : Pick(root.Descendants.Where(m => m.Identity != GeneratedProgram.Key));
            var isIndexed = member.Identity == GeneratedProgram.Indexed;
            var renamed = member with { Name = $"m{++_counter}" };
            var nextKind = NextKind(isIndexed, except: member.Kind);
            return _random.Next(13) switch
            {
                0 or 1 => new(root.Replace(member, renamed)),
                2 when !isIndexed => Remove(root, member),
                3 when member.Kind == MemberKind.Enum => new(
                    root.Replace(member, member with { Offset = member.Offset + 1 })
                ),
                3 or 4 when member.IsScalar => new(root.Replace(member, member with { Kind = nextKind })),
                5 when member.IsScalar => new(root.Replace(member, renamed with { Kind = nextKind })),
                6 when member.IsScalar => Replace(
                    root,
                    member,
                    renamed with
                    {
                        Kind = MemberKind.Number,
                        Factor = 100,
                    }
                ),
                7 when member.IsScalar => AddComputed(root, member),
                8 or 9 or 10 when member is { IsScalar: true, IsRequired: false } && !isIndexed => Require(
                    root,
                    member
                ),
                _ => Add(root),
            };
        }

        private ClassChange Add(GeneratedMember root)
        {
            var owner = Pick(root.Descendants.Prepend(root).Where(m => !m.IsScalar));
            var added = NewMember(depth: owner == root ? 0 : 2);
            added = added with { IsRequired = added.IsScalar && OneIn(2) };
            return new(root.Replace(owner, owner with { Members = [.. owner.Members, added] }));
        }

        private ClassChange Require(GeneratedMember root, GeneratedMember member)
        {
            outcomes.Add("nulls are replaced");
            return new(root.Replace(member, member with { IsRequired = true }));
        }

        private ClassChange Remove(GeneratedMember root, GeneratedMember member)
        {
            // The older release can't read a new record without a required member.
            _mayNewerWait |= member.IsRequired;
            var after = root.Replace(member, null);
            return member.IsRequired || OneIn(3) ? new(after, m => m.Remove(root.PathOf(member)!)) : new(after);
        }

        private ClassChange Replace(GeneratedMember root, GeneratedMember old, GeneratedMember next)
        {
            outcomes.Add("replaced");
            _mayNewerWait = true;
            var after = root.Replace(old, next);
            var path = after.PathOf(next)!;
            return new(after, m => m.Add(path, json => Convert(json[old.Name], old, next)).Remove(root.PathOf(old)!));
        }

        private ClassChange AddComputed(GeneratedMember root, GeneratedMember source)
        {
            outcomes.Add("computed");
            _mayNewerWait = true;
            var added = NewMember(depth: 2);
            _compute = record => root.Copy(record, source, added);
            _model.Values.ToList().ForEach(_compute);
            var owner = root.Descendants.Prepend(root).Single(m => m.Members.Contains(source));
            var after = root.Replace(owner, owner with { Members = [.. owner.Members, added] });
            return new(after, m => m.Add(after.PathOf(added)!, json => Convert(json[source.Name], source, added)));
        }

        /// <summary>Adds the advised steps to a new migration, until the class can read the table.</summary>
        private async Task<Release> DevelopAsync(
            GeneratedMember before,
            ClassChange change,
            UniqueFunction[] functions,
            ITransactionClient client
        )
        {
            List<Action<TableMigration>> steps = [.. change.Steps];
            if (steps.Count > 0)
                _migrations.Add(steps);
            while (true)
            {
                var program = GeneratedProgram.Create(change.Class, _migrations, functions);
                var error = await Record.ExceptionAsync(() => program.GetAsync(client, 0));
                if (error is null)
                    return new(change.Class, functions, program, client);
                Assert.True(error is TableDefinitionException && steps.Count < 10, $"{error}");
                if (NullAdvice.Match(error.Message) is { Success: true } match)
                {
                    Assert.True(_pinned.Add(match.Groups["path"].Value), error.Message);
                    continue;
                }

                if (steps.Count == 0)
                    _migrations.Add(steps);
                Assert.Contains($"table.Migration({_migrations.Count})", error.Message);
                steps.Add(Follow(Advice.Match(error.Message), before, change.Class));
            }
        }

        /// <summary>Checks an advised step, as its developer would, and supplies its functions.</summary>
        private Action<TableMigration> Follow(Match advice, GeneratedMember before, GeneratedMember after)
        {
            var step = advice.Groups["step"].Value;
            var path = advice.Groups["path"].Value;
            var name = path.Split('.')[^1];
            var identity = before.Descendants.Concat(after.Descendants).FirstOrDefault(m => m.Name == name)?.Identity;
            var old = before.Descendants.FirstOrDefault(member => member.Identity == identity);
            var now = after.Descendants.FirstOrDefault(member => member.Identity == identity);
            Assert.False(step == "Remove" && now is not null, $"the advice discards {path}");
            outcomes.Add(now is null ? "Remove" : step);
            if (now is null)
                return migration => migration.Remove(path);
            switch (step)
            {
                case "Add":
                    return migration =>
                        _ = _pinned.Contains(path)
                            ? migration.Add(path, _ => now.ToJson(null), replacesNull: true)
                            : migration.Add(path, _ => now.ToJson(null));
                case "Convert":
                    Func<JsonNode?, JsonNode?>? back = OneIn(3) ? null : json => Convert(json, now, old!);
                    var changesIndex =
                        now.Identity == GeneratedProgram.Indexed && $"{old!.ToJson(1)}" != $"{now.ToJson(1)}";
                    _mayNewerWait |= back is null || changesIndex || old!.Kind == now.Kind;
                    return migration => migration.Convert(path, json => Convert(json, old!, now), back);
                default:
                    return migration => migration.Rename(path, now.Name);
            }
        }

        /// <summary>Tries to activate a further migration, whose function throws or varies.</summary>
        private async Task FailToMigrateAsync(Release release)
        {
            outcomes.Add("migration fails");
            var member = release.Indexed;
            var calls = 0;
            Func<JsonNode?, JsonNode?> function = OneIn(2)
                ? _ => throw new FormatException()
                : _ => member.ToJson(calls++ % GeneratedMember.EnumValues);
            var broken = GeneratedProgram.Create(
                release.Class,
                [.. _migrations, [m => m.Convert(member.Name, function)]],
                release.Functions
            );
            await Assert.ThrowsAnyAsync<TikvException>(() => broken.MigrateAsync(release.Client));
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
                    if (!OneIn(4))
                        await EditAsync(release, id, computes: release == older || OneIn(2));
                    await CheckIndexAsync(release);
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

        /// <param name="computes">False if the release gives a computed member a value of its own.</param>
        private async Task EditAsync(Release release, int id, bool computes)
        {
            var record = _model.GetValueOrDefault(id)?.DeepClone().AsObject() ?? new() { [GeneratedProgram.Key] = id };
            record[GeneratedProgram.Indexed] ??= _random.Next(GeneratedMember.EnumValues);
            for (var edits = _random.Next(4); edits >= 0; edits--)
                Edit(release.Class, record);
            release.Class.Fill(record);
            if (computes)
                _compute?.Invoke(record);
            try
            {
                await release.Client.RunAsync(transaction =>
                    release.Program.PutAsync(transaction, release.Class.ToJson(record)!)
                );
                _model[id] = record;
            }
            catch (DuplicateValueException)
            {
                outcomes.Add("duplicate is refused");
                Assert.True(release.HasDuplicates(new Dictionary<int, JsonObject>(_model) { [id] = record }.Values));
            }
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
            var member = release.Indexed;
            var found = await release.Program.FindAsync(
                release.Client,
                int.Parse($"{member.ToJson(value)}", provider: null)
            );
            Assert.Equal(_model.Keys.Where(id => (int)_model[id][member.Identity]! == value).Order(), found);

            using var snapshot = await release.Client.SnapshotAsync();
            var (function, keys) = await release.Program.ScanUniqueAsync(snapshot);
            Assert.Equal(_model.Keys.OrderBy(id => release.ValueOf(_model[id], function)), keys);
            Assert.Distinct(_model.Values.Select(record => release.ValueOf(record, function)));
        }
    }
}
