using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using TiKvActors.Client.Tests.Programs;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Tables;

public sealed class TableTests : TableTestBase
{
    private readonly OldBlog _old = new();
    private readonly Blog _blog = new();

    /// <summary>Later releases must read this layout.</summary>
    [Fact]
    public void Keys_are_tuples_and_records_are_JSON() =>
        Time.Run(async () =>
        {
            var blog = new Blog(isPartitioned: true);
            await Client.RunAsync(t => blog.Authors.PutAsync(t, new(1)));
            await PutAsync(blog, new Post(7, "figs", "a", Author: 1, Tenant: 3));
            var pairs = await Client.ScanPrefixAsync((TikvBytes)new TupleKey("table:post")).ToListAsync();
            Assert.Equal(3, pairs.RemoveAll(p => $"{TupleKey.FromBytes(p.Key)}".Contains("null, \"samples\"")));
            var text = string.Join('\n', pairs.Select(p => $"{TupleKey.FromBytes(p.Key)} {Format(p.Value)}".Trim()));
            Assert.Equal(
                """
                ("table:post") {"format":1,"revision":N,"key":"(long, long)","isPartitioned":true,"isDropping":false,"shape":{"members":{"":"object","id":"long","slug":"string","tags":"string","author":"long","tenant":"long","id.*null.*.=":"never","slug.*null.*.=":"allowed","tags.*null.*.=":"never","author.*null.*.=":"allowed","tenant.*null.*.=":"never"},"addedAt":{}},"newMembers":[],"migration":0,"requiredMigration":0,"oldestForm":0,"migrations":{},"indexes":{"slug":{"id":N,"state":"Ready","type":"(string)","isUnique":true,"isCovering":false},"tag":{"id":N,"state":"Ready","type":"(string, long)","isUnique":false,"isCovering":false},"author":{"id":N,"state":"Ready","type":"(long)","isUnique":false,"parent":"author","isCovering":false}},"children":["reply.post"],"deletionIntents":{}}
                ("table:post", null, "by:author", 1, (3, 7))
                ("table:post", 3, "by:slug", "figs") ((3, 7))
                ("table:post", 3, "by:tag", "a", 7, (3, 7))
                ("table:post", 3, "record", 7) {"id":7,"slug":"figs","tags":"a","author":1,"tenant":3}
                """,
                System.Text.RegularExpressions.Regex.Replace(text, @"\d{5,}", "N")
            );

            static string Format(byte[] value) =>
                value is [] or [(byte)'{', ..] ? Encoding.UTF8.GetString(value) : $"{TupleKey.FromBytes(value)}";
        });

    [Fact]
    public void Query_selects_by_leading_elements_bounds_and_text() =>
        Time.Run(async () =>
        {
            Assert.Equal(0, await _blog.ByTag.CountAsync(Client));
            await PutAsync(_blog, new(1, "fig", "ab"), new(2, "figs", "aa"), new(3, "pear", "a"), new(4), new(5));
            await ExpectAsync(_blog.ByTag, TupleRange.All, 1, 2, 3, 1);
            await ExpectAsync(_blog.ByTag, new("a") { From = 2 }, 2, 3);
            await ExpectAsync(_blog.ByTag, new("a") { From = (int?)null, Before = 3 }, 1, 2);
            await ExpectAsync(_blog.ByTag, new("a") { From = 3, Before = 2 });
            await ExpectAsync(_blog.BySlug, new("fig"), 1);
            await ExpectAsync(_blog.BySlug, new(null), 4, 5);
            await ExpectAsync(_blog.BySlug, new() { Before = "g" }, 1, 2);
            await ExpectAsync(_blog.BySlug, new() { StartsWith = "" }, 1, 2, 3);
            await ExpectAsync(_blog.BySlug, new() { StartsWith = "fig", From = "figa" }, 2);
            Assert.Equal(3, (await _blog.BySlug.GetAsync(Client, "pear"))?.Id);
            Assert.Equal(2, await _blog.Posts.CountAsync(Client, new(0) { From = 4 }));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Duplicate_names_its_index_and_value(bool isPessimistic) =>
        Time.Run(async () =>
        {
            await PutAsync(_blog, new Post(1, "fig"));
            Assert.Equal(
                "the unique index post.slug already has the value (\"fig\")",
                await InsertAsync(new(2, "fig"))
            );
            Assert.Equal("table post already has a record with the key (0, 1)", await InsertAsync(new(1, "pear")));

            async Task<string> InsertAsync(Post post)
            {
                var insert = Client.RunAsync(
                    t => _blog.Posts.InsertAsync(t, post),
                    new() { Pessimistic = isPessimistic }
                );
                return (await Assert.ThrowsAsync<DuplicateValueException>(() => insert)).Message;
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Query_sees_earlier_writes_of_its_transaction_and_no_later_ones(bool isPessimistic) =>
        Time.Run(async () =>
        {
            await PutAsync(_blog, [.. Enumerable.Range(0, 260).Select(id => new Post(id, Tags: "a"))]);
            _ = new RandomNetwork(Cluster, new Random(1));
            await using var t = await Client.BeginAsync(new() { Pessimistic = isPessimistic });
            var put = _blog.Posts.PutAsync(t, new(0, "fig", "ab"));
            var page = _blog.ByTag.PageAsync(t, new("b"));
            var get = _blog.Posts.GetAsync(t, (0, 0));
            await Task.WhenAll(put, _blog.Posts.DeleteAsync(t, (0, 0)));
            Assert.Equal(("fig", "fig"), ((await page).Items.Single().Slug, (await get)?.Slug));

            var seen = new List<int>();
            await foreach (var post in _blog.ByTag.ScanAsync(t))
            {
                seen.Add(post.Id);
                await _blog.Posts.PutAsync(t, new(259, Tags: "c"));
            }

            Assert.Equal(Enumerable.Range(1, 259), seen);
        });

    [Fact]
    public void Call_that_throws_leaves_nothing() =>
        Time.Run(async () =>
        {
            await Client.RunAsync(t => _blog.Authors.PutAsync(t, new(1)));
            await PutAsync(_blog, [.. Enumerable.Range(1, 9).Select(id => new Post(id, Author: 1))]);
            var before = await Client.CountAsync(KeyRange.All);
            var small = await Cluster.ConnectAsync(options => options with { MaxTransactionKeys = 8 });
            await small.Transactions.RunAsync(async t =>
            {
                await _blog.Posts.PutAsync(t, new(20, "fig"));
                await Assert.ThrowsAsync<DuplicateValueException>(() => _blog.Posts.PutAsync(t, new(21, "fig")));
                await Assert.ThrowsAsync<TxnTooLargeException>(() => _blog.Posts.PutAsync(t, new(22, Tags: "abcdef")));
                await Assert.ThrowsAsync<ReferenceViolationException>(() =>
                    _blog.Posts.PutAsync(t, new(23, Author: 2))
                );
                await Assert.ThrowsAsync<InvalidRequestException>(() =>
                    _blog.Posts.PutAsync(t, new(24, new('x', 9999)))
                );
                await Assert.ThrowsAsync<TxnTooLargeException>(() => _blog.Authors.DeleteAsync(t, 1));
            });
            Assert.Equal(before + 2, await Client.CountAsync(KeyRange.All));
        });

    [Fact]
    public void Deletion_is_refused_only_for_children_that_would_remain() =>
        Time.Run(async () =>
        {
            var blog = new Blog(onDelete: OnDelete.Refuse);
            await PutAsync(blog, new Post(1));
            await Client.RunAsync(t =>
                Task.WhenAll(
                    blog.Replies.PutAsync(t, new(1, (0, 1), To: 1)),
                    blog.Replies.PutAsync(t, new(2, (0, 1), To: 1))
                )
            );
            await Assert.ThrowsAsync<ReferenceViolationException>(() =>
                Client.RunAsync(t => blog.Replies.DeleteAsync(t, 1))
            );
            await Client.RunAsync(t => blog.Posts.DeleteAsync(t, (0, 1)));
            // Only the definitions are left.
            Assert.Equal(3, await CountKeysAsync());
        });

    [Fact]
    public void Calls_send_few_requests() =>
        Time.Run(async () =>
        {
            await Client.RunAsync(t => _blog.Authors.PutAsync(t, new(1)));
            await PutAsync(_blog, new Post(1, "fig", "a"));
            Assert.Equal("Prewrite", await RequestsOfAsync(t => _blog.Posts.InsertAsync(t, new(2, "pear", "ab"))));
            Assert.Equal("Prewrite", await RequestsOfAsync(t => _blog.Authors.PutAsync(t, new(1))));
            Assert.Equal("Scan", await RequestsOfAsync(t => _blog.ByTag.PageAsync(t, new("a"))));
            Assert.Equal(
                "Get Prewrite",
                await RequestsOfAsync(async t =>
                    await _blog.Posts.PutAsync(t, (await _blog.BySlug.GetAsync(t, "fig"))! with { Tags = "b" })
                )
            );
            Assert.Equal(
                "BatchGet Prewrite",
                await RequestsOfAsync(t => _blog.Posts.InsertAsync(t, new(3, Author: 1)))
            );
            Assert.Equal("Get Prewrite", await RequestsOfAsync(t => _blog.Posts.PutAsync(t, new(3, "x", Author: 1))));
        });

    [Fact]
    public void Build_reports_duplicates_and_fences_old_programs_until_the_drop() =>
        Time.Run(async () =>
        {
            await PutAsync(_old, [.. Enumerable.Range(0, 600).Select(id => new Post(id, $"s{id % 599}"))]);
            await Assert.ThrowsAsync<IndexNotReadyException>(() => _blog.BySlug.CountAsync(Client));
            var failure = await Assert.ThrowsAsync<IndexBuildException>(() => _blog.BySlug.BuildAsync(Client));
            Assert.Contains("records (0, 0) and (0, 599) both have the value (\"s0\")", failure.Message);

            await Client.RunAsync(t =>
                _blog.Posts.DeleteAsync(t, (0, failure.Report.Violations.Single().Key.Get<int>(1)))
            );
            await _blog.BySlug.BuildAsync(Client);
            Assert.Equal(599, await _blog.BySlug.CountAsync(Client));
            Assert.Contains("doesn't declare the index slug", await RefusalOfAsync(() => PutAsync(_old, new Post(1))));

            Assert.True(await _old.Posts.DropIndexAsync(Client, "slug"));
            Assert.False(await _old.Posts.DropIndexAsync(Client, "slug"));
            Assert.Equal(0, await Client.CountAsync(KeyRange.Prefix(new TupleKey("table:post", "by:slug"))));
            await PutAsync(_old, new Post(1));
            await PutAsync(_blog.Replies, new Reply(1, (0, 1)));
            await Assert.ThrowsAsync<TableDefinitionException>(() =>
                Client.RunAsync(t => _old.Posts.DeleteAsync(t, (0, 1)))
            );
            await _old.Posts.DropIndexAsync(Client, "reply.post");
            await Client.RunAsync(t => _old.Posts.DeleteAsync(t, (0, 1)));
        });

    [Fact]
    public void Duplicate_that_is_deleted_during_a_build_leaves_the_entry_of_the_other_record() =>
        Time.Run(async () =>
        {
            await PutAsync(_old, [.. Enumerable.Range(0, 2_000).Select(id => new Post(id, $"s{id % 1_999}"))]);
            var entries = KeyRange.Prefix(new TupleKey("table:post", "by:slug"));
            Cluster.OnKv = async (_, request, _, _) =>
            {
                if (request is not ScanRequest)
                    return null;
                var intercept = Cluster.OnKv;
                Cluster.OnKv = null;
                if (await Client.CountAsync(entries) == 0)
                    Cluster.OnKv = intercept;
                else
                    await Client.RunAsync(t => _blog.Posts.DeleteAsync(t, (0, 1_999)));
                return null;
            };

            await _blog.BySlug.BuildAsync(Client);

            Assert.Equal(1_999, await _blog.BySlug.CountAsync(Client));
        });

    [Fact]
    public void Long_transaction_commits_unless_the_definition_has_changed() =>
        Time.Run(async () =>
        {
            await using var first = await Client.BeginAsync();
            await using var second = await Client.BeginAsync();
            await _old.Posts.PutAsync(first, new(1, Tags: "a"));
            await _old.Posts.PutAsync(second, new(2, Tags: "a"));
            await Task.Delay(TimeSpan.FromSeconds(30), Time);
            await first.CommitAsync();
            await _blog.ByTag.BuildAsync(Client);
            await Assert.ThrowsAsync<TxnRetryableException>(() => second.CommitAsync());
        });

    [Fact]
    public void Prewrite_that_arrives_after_a_build_does_not_commit() =>
        Time.Run(async () =>
        {
            await PutAsync(_old, new Post(1));
            Cluster.OnKv = async (_, request, _, _) =>
            {
                if (request is not PrewriteRequest)
                    return null;
                Cluster.OnKv = null;
                await _blog.ByTag.BuildAsync(Client, null, CancellationToken.None);
                return null;
            };
            await Assert.ThrowsAsync<TableDefinitionException>(() => PutAsync(_old, new Post(2, Tags: "a")));
        });

    [Fact]
    public void Record_that_stops_a_build_can_be_corrected_or_deleted() =>
        Time.Run(async () =>
        {
            await PutAsync(_old, new(1), new(2), new(3, "Pear"));
            var newer = new OldBlog();
            var lower = newer.Posts.Index("slug", post => post.Slug!.ToLowerInvariant());
            var failure = await Assert.ThrowsAsync<InvalidOperationException>(() => lower.BuildAsync(Client));
            Assert.Contains("index post.slug fails for record (0, 1)", failure.Message);

            await PutAsync(newer, new Post(1, "Fig"));
            await Client.RunAsync(t => newer.Posts.DeleteAsync(t, (0, 2)));
            await lower.BuildAsync(Client);
            await ExpectAsync(lower, TupleRange.All, 1, 3);
        });

    [Fact]
    public void Older_class_with_extension_data_keeps_the_members_of_a_newer_one() =>
        Time.Run(async () =>
        {
            var post = new Post(1, "fig", "ab", Tenant: 3);
            await PutAsync(_old, post);
            var older = new TikvTable<OlderPost, (int, int)>("post", p => (p.Tenant, p.Id));
            await Client.RunAsync(async t =>
                await older.PutAsync(t, (await older.GetAsync(t, (3, 1)))! with { Slug = "pear" })
            );
            Assert.Equal(post with { Slug = "pear" }, await _old.Posts.GetAsync(Client, (3, 1)));
        });

    [Fact]
    public void Popular_parent_is_deleted_while_children_keep_coming() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog, new Post(1));
            _ = new RandomNetwork(Cluster, new Random(1));
            var others = (await Cluster.ConnectAsync()).Transactions;
            var replies = 0;
            var callers = Enumerable
                .Range(0, 4)
                .Select(_ => Assert.ThrowsAsync<ReferenceViolationException>(ReplyAsync))
                .ToList();
            await Task.Delay(TimeSpan.FromMilliseconds(300), Time);
            await Client.RunAsync(t => _blog.Posts.DeleteAsync(t, (0, 1)));
            await Task.WhenAll(callers);
            Assert.Equal(0, await _blog.Replies.CountAsync(Client));

            async Task ReplyAsync()
            {
                while (true)
                    await others.RunAsync(t => _blog.Replies.InsertAsync(t, new(++replies, (0, 1))));
            }
        });

    /// <summary>The conflicts name the record's entry, whose key changes with each commit.</summary>
    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, -1)]
    public void Writers_of_a_popular_record_queue_for_it(bool isUnique, int step) =>
        Time.Run(async () =>
        {
            const int callers = 64;
            var posts = _old.Posts;
            Func<Post, int?> value = post => post.Author;
            var index = isUnique ? posts.UniqueIndex("author", value) : posts.Index("author", value);
            await PutAsync(_old, new Post(1, Author: 0));
            _ = new RandomNetwork(Cluster, new Random(1));
            var attempts = 0;
            await Task.WhenAll(Enumerable.Range(0, callers).Select(_ => CallAsync()));
            Assert.Equal(1, await index.CountAsync(Client, new(4 * callers * step)));
            Assert.InRange(attempts / (4.0 * callers), 1, 2.5);

            async Task CallAsync()
            {
                for (var i = 0; i < 4; i++)
                    await Client.RunAsync(UpdateAsync);
            }

            async Task UpdateAsync(ITransaction transaction)
            {
                attempts++;
                var post = await posts.GetAsync(transaction, (0, 1));
                await posts.PutAsync(transaction, post! with { Author = post.Author + step });
            }
        });

    [Fact]
    public void Mistakes_in_a_declaration_are_refused() =>
        Time.Run(async () =>
        {
            var partitioned = new Blog(isPartitioned: true);
            await Assert.ThrowsAsync<InvalidRequestException>(() => partitioned.BySlug.GetAsync(Client, "fig"));
            await PutAsync(_blog, new Post(1));
            Assert.Throws<InvalidOperationException>(() => _blog.Authors.Index("late", author => author.Id));
            await Assert.ThrowsAsync<TableDefinitionException>(() => PutAsync(partitioned, new Post(1)));
            await Assert.ThrowsAsync<TableDefinitionException>(() => partitioned.Posts.CountAsync(Client, new(0)));
            var notUnique = _old.Posts.Index("slug", post => post.Slug);
            await Assert.ThrowsAsync<TableDefinitionException>(() => notUnique.CountAsync(Client));
            var unstable = new OldBlog();
            unstable.Posts.Index("random", _ => Guid.NewGuid());
            await Assert.ThrowsAsync<InvalidOperationException>(() => PutAsync(unstable, new Post(1)));
        });

    private Task PutAsync(OldBlog program, params Post[] posts) =>
        Client.RunAsync(transaction => Task.WhenAll(posts.Select(post => program.Posts.PutAsync(transaction, post))));

    private async Task ExpectAsync(TikvIndex<Post> index, TupleRange range, params int[] ids)
    {
        Assert.Equal(ids, await index.ScanAsync(Client, range).Select(post => post.Id).ToArrayAsync());
        Assert.Equal(ids.Length, await index.CountAsync(Client, range));
        var backwards = new List<int>();
        string? token = null;
        do
        {
            (var posts, token) = await index.PageAsync(Client, range, token, new() { Limit = 2, Reverse = true });
            backwards.AddRange(posts.Select(post => post.Id));
        } while (token is not null);
        Assert.Equal(ids.Reverse(), backwards);
    }

    private sealed record OlderPost(int Id, string? Slug, int Tenant)
    {
        [JsonExtensionData]
        public Dictionary<string, JsonElement>? Unknown { get; init; }
    }
}
