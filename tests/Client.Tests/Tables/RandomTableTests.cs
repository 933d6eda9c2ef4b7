using TiKvActors.Client.Tables;
using TiKvActors.Client.Tests.Programs;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>
/// Old and new programs write at random, under faults, while indexes are built, replaced and dropped. Each query must
/// equal a filtered scan of its snapshot. tests/Simulation/mutations.txt lists the bugs that this catches.
/// </summary>
public sealed class RandomTableTests
{
    /// <summary>All seeds of the full tier in one test can take so long that the runner reports a hang.</summary>
    private const int SeedsPerTest = 12;

    public static TheoryData<int> FirstSeeds =>
        [.. Enumerable.Range(0, Tier.Count(1, 10)).Select(test => 1 + test * SeedsPerTest)];

    [Theory]
    [MemberData(nameof(FirstSeeds))]
    public void Queries_equal_scans_while_indexes_come_and_go(int firstSeed)
    {
        var isReplay = int.TryParse(Environment.GetEnvironmentVariable("TKV_SEED"), out var only);
        // A client that refused everything would break no promise.
        HashSet<string> expected =
        [
            "found by slug",
            "looked up",
            "paged",
            "found by tag",
            "found by author",
            "dropped",
            "found by changed slug",
            "found by changed author",
            nameof(DuplicateValueException),
            nameof(ReferenceViolationException),
            nameof(TableDefinitionException),
            nameof(IndexNotReadyException),
            nameof(IndexBuildException),
        ];
        var outcomes = new HashSet<string>();
        foreach (var seed in isReplay ? [only] : Enumerable.Range(firstSeed, 3 * SeedsPerTest))
        {
            var failure = Record.Exception(new TableRun(seed, outcomes).Run);
            Assert.True(failure is null, $"TKV_SEED={seed}: {failure}");
            // The rarest outcome may need further seeds.
            if (isReplay || (seed + 1 >= firstSeed + SeedsPerTest && outcomes.IsSupersetOf(expected)))
                return;
        }

        Assert.Empty(expected.Except(outcomes));
    }

    /// <summary>One program's declarations of the indexes whose functions change.</summary>
    private sealed record Functions(TikvUniqueIndex<Post, string?> BySlug, TikvIndex<Post> ByAuthor, bool IsChanged);

    private sealed class TableRun
    {
        private readonly VirtualTime _time = new();
        private readonly HashSet<string> _outcomes;
        private readonly Random _random;
        private readonly FakeCluster _cluster;
        private readonly RandomNetwork _network;
        private readonly bool _isPartitioned;
        private readonly Blog _blog;
        private readonly List<Blog> _programs;

        /// <summary>An older program that deletes posts which it cannot read; null if there is none.</summary>
        private readonly Blog? _deleter;
        private readonly List<Functions> _functions;

        /// <summary>True if two programs have different functions with the same version.</summary>
        private readonly bool _changesInPlace;

        public TableRun(int seed, HashSet<string> outcomes)
        {
            _outcomes = outcomes;
            var thread = Environment.CurrentManagedThreadId;
            _time.OnUse = () =>
                Assert.True(thread == Environment.CurrentManagedThreadId, "a call has left the test's thread");
            _random = new Random(seed);
            _cluster = new FakeCluster
            {
                Time = _time,
                TwoPhasesOnly = OneIn(4),
                MapsKeys = seed % 5 != 0,
                ChecksConditions = seed % 5 != 0 && seed % 7 != 4,
            };
            _network = new RandomNetwork(_cluster, _random);
            _isPartitioned = OneIn(2);
            var onDelete = OneIn(3) ? OnDelete.Refuse : OnDelete.Cascade;
            var isCovering = OneIn(2);
            _blog = new Blog(_isPartitioned, onDelete, isCovering);
            _programs = [_blog];
            _functions = [new(_blog.BySlug, _blog.ByAuthor, IsChanged: false)];
            _changesInPlace = seed % 4 == 0;
            if (seed % 2 == 1)
            {
                _deleter = new Blog(_isPartitioned, onDelete, isCovering, readsOnlyUntagged: true);
                foreach (var index in new[] { _deleter.BySlug, _deleter.ByTag, _deleter.ByAuthor })
                    index.Pending();
            }

            if (seed % 2 == 0)
            {
                var changed = new Blog(_isPartitioned, onDelete, isCovering, isChanged: true);
                var version = _changesInPlace ? 1 : 2;
                _programs.Add(changed);
                _functions.Add(
                    new(changed.BySlug.Version(version), changed.ByAuthor.Version(version), IsChanged: true)
                );
                changed.ByTag.Pending();
            }

            if (seed % 4 == 2)
            {
                var both = new Blog(_isPartitioned, onDelete, isCovering);
                var bySlug = both.Posts.UniqueIndex("slug", post => Blog.SlugOf(post, true), isCovering);
                var byAuthor = both.Posts.Reference(
                    "author",
                    both.Authors,
                    post => Blog.AuthorOf(post, true),
                    onDelete
                );
                _programs.AddRange(both, both);
                _functions.Add(new(bySlug.Version(2), byAuthor.Version(2), IsChanged: true));
                _functions.Add(new(both.BySlug, both.ByAuthor, IsChanged: false));
            }

            if (OneIn(4))
                return;
            _blog.ByTag.Pending();
            foreach (var (bySlug, byAuthor, _) in _functions)
            {
                bySlug.Pending();
                byAuthor.Pending();
            }
        }

        private bool IsOver => _time.GetElapsedTime(0) > TimeSpan.FromSeconds(_programs.Count > 1 ? 80 : 50);

        public void Run() =>
            _time.Run(async () =>
            {
                foreach (var key in new[] { "post", "post\0\u0002by:t", "post\0\u0002r", "post\0\u0015", "reply" })
                    _network.Later(60_000, () => _cluster.SplitTxn($"\u0002table:{key}"));
                var client = await ConnectAsync();
                var old = new OldBlog(_isPartitioned);
                if (!OneIn(5))
                    await client.RunAsync(transaction => old.Posts.PutAsync(transaction, AnyPost()));
                await Task.WhenAll([
                    RepeatAsync(500, own => WriteAsync(own, old)),
                    RepeatAsync(500, own => WriteAsync(own, old)),
                    .. Enumerable.Range(0, 4).Select(_ => RepeatAsync(300, own => WriteAsync(own, Pick(_programs)))),
                    .. Enumerable.Range(0, 3).Select(kind => RepeatAsync(5000, own => ChangeAsync(own, kind))),
                    RepeatAsync(5000, own => ChangeAsync(own, _random.Next(3))),
                    _deleter is null ? Task.CompletedTask : RepeatAsync(200, own => DeleteUnreadableAsync(own, old)),
                    RepeatAsync(500, CheckSnapshotAsync),
                    RepeatAsync(400, LookUpAsync),
                    RepeatAsync(800, PageAsync),
                    RepeatAsync(2000, _ => Task.FromResult(_network.HasFaults = OneIn(5))),
                ]);
                _network.HasFaults = false;
                await Task.Delay(TimeSpan.FromSeconds(30), _time);
                await CheckSnapshotAsync(client);
                await CheckThatWritersEndChangesAsync(client);
            });

        private T Pick<T>(List<T> items) => items.Count == 1 ? items[0] : items[_random.Next(items.Count)];

        /// <summary>All jobs have ended, so nothing but writers can undo what those have left unfinished.</summary>
        private async Task CheckThatWritersEndChangesAsync(ITransactionClient client)
        {
            for (var round = 0; round < 2; round++)
            {
                await Task.Delay(TableJob.ChangeTimeout + DefinitionLease.Term, _time);
                foreach (var program in _programs)
                    await TryAsync(() => client.RunAsync(t => program.Posts.PutAsync(t, new Post(0))));
            }

            Assert.False((await TableDefinition.ReadAsync(client, "post", default))!.IsChanging);
        }

        private bool OneIn(int times) => _random.Next(times) == 0;

        private int? IdOrNull(int count) => OneIn(3) ? null : _random.Next(count);

        private Post AnyPost() =>
            new(
                _random.Next(_isPartitioned ? 6 : 12),
                OneIn(5) ? null : $"s{_random.Next(6)}",
                _random.GetString("abc", _random.Next(3)),
                IdOrNull(3),
                _isPartitioned ? _random.Next(2) : 0
            );

        private async Task<ITransactionClient> ConnectAsync() =>
            (await _cluster.ConnectAsync(callTimeout: TimeSpan.FromSeconds(2))).Transactions;

        private async Task RepeatAsync(int maxPauseMilliseconds, Func<ITransactionClient, Task> step)
        {
            var client = await ConnectAsync();
            while (!IsOver)
            {
                await _network.PauseAsync(maxPauseMilliseconds);
                await TryAsync(() => step(client));
            }
        }

        private async Task TryAsync(Func<Task> call)
        {
            try
            {
                await call();
            }
            catch (Exception e)
                when (e
                        is OperationCanceledException
                            or (TikvException and not (UnreadableValueException or InvalidRequestException))
                )
            {
                _outcomes.Add(e.GetType().Name);
            }
        }

        private Task WriteAsync(ITransactionClient client, OldBlog program)
        {
            var options = new TransactionOptions
            {
                Pessimistic = OneIn(4),
                Isolation = OneIn(5) ? TransactionIsolation.Serializable : TransactionIsolation.Snapshot,
            };
            return client.RunAsync(BodyAsync, options);

            async Task BodyAsync(ITransaction transaction)
            {
                // The transaction also commits after calls that have failed.
                await Task.WhenAll(
                    Enumerable.Range(0, OneIn(3) ? 3 : 1).Select(_ => TryAsync(() => CallAsync(transaction, program)))
                );
                var savepoint = transaction.SetSavepoint();
                if (OneIn(8))
                    await TryAsync(() => CallAsync(transaction, program));
                transaction.RollBackTo(savepoint);
                // An optimistic transaction may contain duplicates until it commits.
                if (options.Pessimistic && program is Blog && OneIn(3))
                    await CheckAsync(transaction);
                if (!options.Pessimistic)
                    await _network.PauseAsync(OneIn(program is Blog ? 40 : 8) ? 15_000 : 200);
            }
        }

        /// <summary>Adds posts that no other writer touches, and deletes them during builds.</summary>
        private async Task DeleteUnreadableAsync(ITransactionClient client, OldBlog old)
        {
            var post = new Post(_random.Next(100, 120), Tags: "a");
            var definition = await TableDefinition.ReadAsync(client, "post", default);
            if (definition?.Indexes.Values.Any(index => index.State == IndexState.Building) != true)
            {
                await client.RunAsync(transaction => (OneIn(2) ? old : _blog).Posts.PutAsync(transaction, post));
                return;
            }

            await client.RunAsync(DeleteAsync, new TransactionOptions { Pessimistic = OneIn(2) });

            async Task DeleteAsync(ITransaction transaction)
            {
                await _deleter!.Posts.DeleteAsync(transaction, post.Key);
                await _network.PauseAsync(1000);
            }
        }

        private Task CallAsync(ITransaction transaction, OldBlog program)
        {
            var post = AnyPost();
            var key = post.Key;
            var replies = (program as Blog)?.Replies;
            return _random.Next(program is Blog ? 14 : 11) switch
            {
                < 4 => program.Posts.PutAsync(transaction, post),
                4 => program.Posts.BatchPutAsync(transaction, [post, AnyPost(), AnyPost()]),
                5 => program.Posts.InsertAsync(transaction, post),
                6 => program.Posts.BatchDeleteAsync(transaction, OneIn(3) ? [key, AnyPost().Key] : [key]),
                < 10 => program.Authors.PutAsync(transaction, new Author(_random.Next(3))),
                10 => program.Authors.DeleteAsync(transaction, _random.Next(3)),
                11 => replies!.DeleteAsync(transaction, _random.Next(4)),
                _ => replies!.PutAsync(transaction, new Reply(_random.Next(4), key, IdOrNull(4))),
            };
        }

        private async Task ChangeAsync(ITransactionClient client, int kind)
        {
            var functions = Pick(_functions);
            var index = new[] { functions.BySlug, _blog.ByTag, functions.ByAuthor }[kind];
            var crash = new CancellationTokenSource();
            _network.Later(40_000, crash.Cancel);
            var isBuilt = false;
            try
            {
                await index.BuildAsync(client, progress: null, crash.Token);
                isBuilt = true;
                // The other program may have replaced the function again.
                var report = _changesInPlace ? new() : await index.VerifyAsync(client, repair: OneIn(2));
                Assert.Equal((0, 0, 0), (report.MissingEntries, report.StaleEntries, report.ViolationCount));
                if (!OneIn(6))
                    return;
            }
            catch (IndexBuildException e)
            {
                Assert.False(isBuilt, e.Message);
                foreach (var violation in e.Report.Violations)
                {
                    var key = (violation.Key.Get<int>(0), violation.Key.Get<int>(1));
                    await client.RunAsync(transaction => Pick(_programs).Posts.DeleteAsync(transaction, key));
                }

                throw;
            }
            catch (IndexNotReadyException)
            {
                // Finish the drop that has begun.
            }

            if (await _blog.Posts.DropIndexAsync(client, index.Name, progress: null, crash.Token))
                _outcomes.Add("dropped");
        }

        /// <summary>If no snapshot around a look-up shows a change, it must find what they show.</summary>
        private async Task LookUpAsync(ITransactionClient client)
        {
            var wanted = AnyPost() with { Slug = $"s{_random.Next(6)}" };
            var (bySlug, _, isChanged) = Pick(_functions);
            var index = _isPartitioned ? bySlug.In(wanted.Tenant) : bySlug;
            var slug = Blog.SlugOf(wanted, isChanged);
            using var before = await client.SnapshotAsync();
            var found = await index.GetAsync(client, slug);
            using var after = await client.SnapshotAsync();
            var first = await OwnersAsync(before);
            var last = await OwnersAsync(after);
            if (found is null ? first.Count == 0 || last.Count == 0 : first.Contains(found) || last.Contains(found))
            {
                _outcomes.Add("looked up");
                return;
            }

            foreach (var timestamp in _cluster.CommitTimestampsBetween(before.Timestamp, after.Timestamp))
            {
                using var between = client.SnapshotAt(timestamp);
                var owners = await OwnersAsync(between);
                if (found is null ? owners.Count == 0 : owners.Contains(found))
                    return;
            }

            Assert.Fail($"the look-up of {wanted.Slug} found {found}, which was never true while it ran");

            ValueTask<List<Post>> OwnersAsync(ISnapshot snapshot) =>
                _blog
                    .Posts.ScanAsync(snapshot)
                    .Where(post => post.Tenant == wanted.Tenant && Blog.SlugOf(post, isChanged) == slug)
                    .ToListAsync();
        }

        /// <summary>A page of the latest state must be what a snapshot showed at some time during the call.</summary>
        private async Task PageAsync(ITransactionClient client)
        {
            var tenant = AnyPost().Tenant;
            var index = _isPartitioned ? _blog.ByTag.In(tenant) : _blog.ByTag;
            var options = new ScanOptions { Limit = _random.Next(1, 8), Reverse = OneIn(2) };
            using var before = await client.SnapshotAsync();
            var page = await index.PageAsync(client, null, null, options);
            using var after = await client.SnapshotAsync();
            var commits = _cluster.CommitTimestampsBetween(before.Timestamp, after.Timestamp);
            foreach (var timestamp in (List<ulong>)[before.Timestamp, .. commits, after.Timestamp])
            {
                using var snapshot = client.SnapshotAt(timestamp);
                var posts = await _blog.Posts.ScanAsync(snapshot).Where(post => post.Tenant == tenant).ToListAsync();
                var all = "abc".SelectMany(tag => posts.Where(post => post.Tags.Contains(tag)));
                if (!page.Items.SequenceEqual((options.Reverse ? all.Reverse() : all).Take(options.Limit.Value)))
                    continue;
                _outcomes.Add("paged");
                return;
            }

            Assert.Fail($"a page had {string.Join(", ", page.Items)}, which was never true while it was read");
        }

        private async Task CheckSnapshotAsync(ITransactionClient client)
        {
            using var now = await client.SnapshotAsync();
            using var earlier = client.SnapshotAt((ulong)_random.NextInt64(1, (long)now.Timestamp));
            await CheckAsync(OneIn(4) ? earlier : now);
        }

        private async Task CheckAsync(ITransactionalReader reader)
        {
            var posts = await _blog.Posts.ScanAsync(reader).ToListAsync();
            var replies = await _blog.Replies.ScanAsync(reader).ToListAsync();
            Assert.Empty(replies.Select(reply => reply.Post).Except(posts.Select(post => post.Key)));
            Assert.Empty(replies.Select(reply => reply.To).OfType<int>().Except(replies.Select(reply => reply.Id)));

            var tenant = AnyPost().Tenant;
            var (bySlug, byAuthor, isChanged) = Pick(_functions);
            var local = posts.FindAll(post => post.Tenant == tenant);
            await TryAsync(async () =>
            {
                await CompareAsync(InPartition(bySlug), TupleRange.All, local.OrderBy(SlugOf));
                Assert.Distinct(local.Select(SlugOf).OfType<string>());
            });
            await TryAsync(() =>
                CompareAsync(
                    InPartition(_blog.ByTag),
                    TupleRange.All,
                    "abc".SelectMany(tag => local.Where(p => p.Tags.Contains(tag)))
                )
            );
            await TryAsync(async () =>
            {
                var author = _random.Next(3);
                await CompareAsync(byAuthor, new(author), posts.Where(post => AuthorOf(post) == author));
                var authors = await _blog.Authors.ScanAsync(reader).Select(one => one.Id).ToListAsync();
                Assert.Empty(posts.Select(AuthorOf).OfType<int>().Except(authors));
            });

            string? SlugOf(Post post) => Blog.SlugOf(post, isChanged);

            int? AuthorOf(Post post) => Blog.AuthorOf(post, isChanged);

            TikvIndex<Post> InPartition(TikvIndex<Post> index) => _isPartitioned ? index.In(tenant) : index;

            async Task CompareAsync(TikvIndex<Post> index, TupleRange leading, IEnumerable<Post> expected)
            {
                var found = await index.ScanAsync(reader, leading).ToListAsync();
                Assert.Equal(expected, found);
                Assert.Equal(found.Count, await index.CountAsync(reader, leading));
                if (found.Count > 1)
                    _outcomes.Add($"found by {(isChanged ? "changed " : "")}{index.Name}");
            }
        }
    }
}
