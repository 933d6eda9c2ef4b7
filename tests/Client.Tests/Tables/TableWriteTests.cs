using System.Reflection;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests writes of many records, with versions, and with several parents.</summary>
public sealed class TableWriteTests : TableTestBase
{
    private readonly Blog _blog = new();

    [Fact]
    public void Replace_needs_the_stored_version() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1, "fig"));
            var (post, version) = (await _blog.Posts.GetVersionedAsync(Client, (0, 1)))!;
            var next = await ReplaceAsync(post with { Slug = "pear" }, version);
            await Assert.ThrowsAsync<VersionConflictException>(() => ReplaceAsync(post, version));
            Assert.Equal(new(post with { Slug = "pear" }, next), await _blog.Posts.GetVersionedAsync(Client, (0, 1)));
            await Client.RunAsync(t => _blog.Posts.DeleteAsync(t, (0, 1)));
            await Assert.ThrowsAsync<VersionConflictException>(() => ReplaceAsync(post, next));

            Task<string> ReplaceAsync(Post edited, string seen) =>
                Client.RunAsync(t => _blog.Posts.ReplaceAsync(t, edited, seen));
        });

    [Theory]
    [InlineData(false, true)]
    [InlineData(false, false)]
    [InlineData(true, true)]
    public void Lone_transaction_fails_exactly_if_it_takes_an_occupied_value(bool isPessimistic, bool storesCheck) =>
        Time.Run(async () =>
        {
            Cluster.ChecksConditions = storesCheck;
            var random = new Random(1);
            var slugs = new string?[4];
            for (var round = 0; round < 200; round++)
            {
                using var transaction = await Client.BeginAsync(new() { Pessimistic = isPessimistic });
                var next = slugs.ToArray();
                var isDuplicate = false;
                var error = await Record.ExceptionAsync(async () =>
                {
                    for (var writes = random.Next(1, 5); writes > 0; writes--)
                    {
                        var (id, slug) = (random.Next(4), random.Next(4) == 0 ? null : $"s{random.Next(6)}");
                        isDuplicate |= slug is not null && slug != next[id] && next.Contains(slug);
                        next[id] = slug;
                        await (
                            slug is null
                                ? _blog.Posts.DeleteAsync(transaction, (0, id))
                                : _blog.Posts.PutAsync(transaction, new Post(id, slug))
                        );
                    }

                    await transaction.CommitAsync();
                });

                Assert.Equal(isDuplicate ? typeof(DuplicateValueException) : null, error?.GetType());
                slugs = isDuplicate ? slugs : next;
                var indexed = await _blog.BySlug.ScanAsync(Client).Select(post => post.Slug).ToListAsync();
                Assert.Equal(slugs.OfType<string>().Order(), indexed);
            }
        });

    [Fact]
    public void Batch_sends_the_requests_of_a_single_write() =>
        Time.Run(async () =>
        {
            var ids = Enumerable.Range(0, 5).ToList();
            await PutAsync(_blog.Authors, [.. ids.Select(id => new Author(id))]);
            await PutAsync(_blog.Posts, new Post(100, Author: 0));
            var posts = ids.ConvertAll(id => new Post(id, Author: id));
            Assert.Equal("BatchGet Prewrite", await RequestsOfAsync(t => _blog.Posts.BatchInsertAsync(t, posts)));
            Assert.Equal("BatchGet Prewrite", await RequestsOfAsync(t => _blog.Posts.BatchPutAsync(t, posts)));
        });

    [Theory]
    [InlineData(true, "Get Get Prewrite")]
    [InlineData(false, "Get Get BatchGet Prewrite")]
    public void Commit_checks_the_old_entries_of_all_puts(bool storesCheck, string requests) =>
        Time.Run(async () =>
        {
            Cluster.ChecksConditions = storesCheck;
            await PutAsync(_blog.Posts, new Post(1, "one", "a"), new Post(2, "two", "b"));
            Assert.Equal(
                requests,
                await RequestsOfAsync(async transaction =>
                {
                    await _blog.Posts.PutAsync(transaction, new Post(1, "uno", "b"));
                    await _blog.Posts.PutAsync(transaction, new Post(2, "due", "c"));
                })
            );
        });

    [Fact]
    public void Batch_can_swap_unique_values_but_not_duplicate_them() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new(1, "fig"), new(2, "pear"));
            await PutAsync(_blog.Posts, new(1, "plum"), new(2, "fig"), new(1, "pear"));
            Assert.Equal([2, 1], await _blog.BySlug.ScanAsync(Client).Select(post => post.Id).ToListAsync());
            await Assert.ThrowsAsync<DuplicateValueException>(() =>
                PutAsync(_blog.Posts, new(3, "kiwi"), new(4, "kiwi"))
            );
            await Assert.ThrowsAsync<DuplicateValueException>(() =>
                Client.RunAsync(t => _blog.Posts.BatchInsertAsync(t, [new(3), new(3)]))
            );
        });

    [Fact]
    public void Record_needs_all_parents_of_a_multi_reference() =>
        Time.Run(async () =>
        {
            var products = new TikvTable<Author, int>("product", product => product.Id);
            var orders = new TikvTable<Order, int>("order", order => order.Id);
            var byProduct = orders.MultiReference("product", products, order => order.Products);
            await PutAsync(products, new(1), new(2));
            await Assert.ThrowsAsync<ReferenceViolationException>(() => PutAsync(orders, new Order(1, [1, 3])));
            await PutAsync(orders, new Order(1, [1, 2, 2]));
            Assert.Equal(1, await byProduct.CountAsync(Client, new(2)));
            await Assert.ThrowsAsync<ReferenceViolationException>(() =>
                Client.RunAsync(t => products.DeleteAsync(t, 2))
            );
            await PutAsync(orders, new Order(1, [1]));
            await Client.RunAsync(t => products.DeleteAsync(t, 2));
        });

    [Fact]
    public void Build_sizes_its_batches_by_entries() =>
        Time.Run(async () =>
        {
            await PutAsync(new OldBlog().Posts, [.. Enumerable.Range(0, 20).Select(id => new Post(id))]);
            var index = new OldBlog().Posts.MultiIndex("many", _ => Enumerable.Range(0, 300));
            var small = await Cluster.ConnectAsync(options => options with { MaxTransactionKeys = 1000 });
            Assert.Equal(6000, (await index.BuildAsync(small.Transactions)).MissingEntries);
        });

    [Fact]
    public void Put_runs_an_index_function_once_for_each_version_of_the_record() =>
        Time.Run(async () =>
        {
            var calls = 0;
            var posts = new OldBlog().Posts;
            posts.Index("counted", post => (post.Slug, ++calls > 0));
            await PutAsync(posts, new Post(1, "fig"));
            calls = 0;
            await PutAsync(posts, new Post(1, "pear"));
            Assert.Equal(2, calls);
        });

    [Fact]
    public void Table_works_through_wrappers() =>
        Time.Run(async () =>
        {
            await Client.RunAsync(t => _blog.Posts.PutAsync(Forwarder.Around(t), new(1, "fig")));
            using var snapshot = await Client.SnapshotAsync();
            Assert.Equal(1, (await _blog.BySlug.GetAsync(Forwarder.Around(snapshot), "fig"))!.Id);
            Assert.Equal(1, (await _blog.Posts.ClearAsync(Forwarder.Around(Client))).Records);
        });

    private class Forwarder : DispatchProxy
    {
        private object? _inner;

        public static T Around<T>(T inner)
        {
            var wrapper = Create<T, Forwarder>();
            ((Forwarder)(object)wrapper!)._inner = inner;
            return wrapper;
        }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            targetMethod!.Invoke(_inner, args);
    }

    private sealed record Order(int Id, int[] Products);
}
