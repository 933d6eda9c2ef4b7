namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests how tables and partitions go away, by our calls and behind their back.</summary>
public sealed class TableDeletionTests : TableTestBase
{
    private static readonly TimeSpan _lease = TimeSpan.FromSeconds(3);
    private readonly Blog _blog = new(isPartitioned: true, OnDelete.Refuse);

    [Fact]
    public void Cleared_table_keeps_its_indexes() =>
        Time.Run(async () =>
        {
            await PutAsync(
                _blog.Posts,
                [.. Enumerable.Range(0, 700).Select(id => new Post(id, $"s{id}", Tenant: id % 2))]
            );
            await PutAsync(_blog.Replies, new(1, (1, 1)), new(2, (1, 1), To: 1));
            Assert.Equal(700, (await _blog.Posts.ClearAsync(Client)).Records);
            Assert.Equal(3, await CountKeysAsync());
            await PutAsync(_blog.Posts, new Post(1, "fig"));
            await Assert.ThrowsAsync<DuplicateValueException>(() => PutAsync(_blog.Posts, new Post(2, "fig")));
        });

    [Fact]
    public void Clearing_honors_references_except_those_within_the_table() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await PutAsync(_blog.Posts, new Post(1, Author: 1));
            await PutAsync(_blog.Replies, [.. Enumerable.Range(0, 600).Select(id => new Reply(id, (0, 1), To: 0))]);
            await Assert.ThrowsAsync<ReferenceViolationException>(() => _blog.Authors.ClearAsync(Client));
            await _blog.Replies.ClearAsync(Client);
            Assert.Equal(0, await _blog.ByPost.CountAsync(Client));
        });

    [Fact]
    public void Deleted_partition_takes_cascades_of_any_size_and_leaves_the_references_of_others() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await PutAsync(_blog.Posts, new(1, Author: 1, Tenant: 1), new(2, Tenant: 1), new(1, Author: 1, Tenant: 2));
            await PutAsync(
                _blog.Replies,
                [.. Enumerable.Range(0, 900).Select(id => new Reply(id, (id == 0 ? 2 : 1, 1)))]
            );
            var small = await Cluster.ConnectAsync(options => options with { MaxTransactionKeys = 100 });
            await _blog.Posts.DeletePartitionAsync(small.Transactions, 1);
            Assert.Equal((2, 1), (await _blog.Posts.ScanAsync(Client).SingleAsync()).Key);
            Assert.Equal(1, await _blog.Replies.CountAsync(Client));
            await Assert.ThrowsAsync<ReferenceViolationException>(() => DeleteAuthorAsync(_blog));
        });

    [Fact]
    public void Deleting_the_keys_of_a_partition_leaves_the_references_of_others() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await PutAsync(_blog.Posts, new Post(1, Author: 1, Tenant: 2));
            await Client.RunAsync(t => t.DeletePrefixAsync(new TupleKey("table:post", 1)));
            await Assert.ThrowsAsync<ReferenceViolationException>(() => DeleteAuthorAsync(_blog));
        });

    [Fact]
    public void Dropped_table_leaves_nothing_and_frees_its_parents() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await PutAsync(_blog.Posts, [.. Enumerable.Range(0, 600).Select(id => new Post(id, Author: 1))]);
            Assert.Contains("drop table reply first", await RefusalOfAsync(() => TikvTables.DropAsync(Client, "post")));
            Assert.True(await TikvTables.DropAsync(Client, "reply"));

            // This program's definitions are older than the drop.
            var drop = TikvTables.DropAsync(await ConnectAsync(), "post");
            await Task.Delay(TimeSpan.FromSeconds(1), Time);
            await DeleteAuthorAsync(_blog);
            Assert.Contains("being dropped", await RefusalOfAsync(() => PutAsync(_blog.Posts, new Post(1))));
            Assert.True(await drop);
            Assert.False(await TikvTables.DropAsync(Client, "post"));
            Assert.Equal(1, await Client.CountAsync(KeyRange.All));
            await DeleteAuthorAsync(new OldBlog(isPartitioned: true));
        });

    [Fact]
    public void Calls_at_startup_do_not_create_a_dropped_table_again() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1));
            Assert.True(await TikvTables.DropAsync(Client, "reply"));
            await _blog.BySlug.BuildAsync(Client);
            await _blog.ByPost.BuildAsync(Client);
            await _blog.ByPost.VerifyAsync(Client);
            await _blog.Replies.MigrateAsync(Client);
            await _blog.Replies.RewriteAsync(Client);
            Assert.Equal(["author", "post"], await TikvTables.ListAsync(Client).ToListAsync());
        });

    [Fact]
    public void Program_without_a_reference_deletes_the_parents_that_have_no_children() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new(1), new(2));
            await PutAsync(_blog.Posts, new Post(1, Author: 2));
            var old = new OldBlog(isPartitioned: true);
            await DeleteAuthorAsync(old);
            var error = await RefusalOfAsync(() => Client.RunAsync(t => old.Authors.DeleteAsync(t, 2)));
            Assert.Contains("doesn't declare the reference post.author", error);
        });

    [Fact]
    public void Table_whose_definition_has_vanished_is_refused_until_it_is_adopted() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1, "fig"));
            await Client.RunAsync(t => t.DeleteRangeAsync(default, default));
            await PutAsync(_blog.Posts, new Post(2, "pear"));
            await Task.Delay(_lease, Time);
            var error = await RefusalOfAsync(() => PutAsync(_blog.Posts, new Post(3, "pear")));
            Assert.Contains("its definition was deleted", error);
            await RefusalOfAsync(() => _blog.Posts.GetAsync(Client, (0, 2)));

            await _blog.Posts.MigrateAsync(Client);
            await Assert.ThrowsAsync<DuplicateValueException>(() => PutAsync(_blog.Posts, new Post(3, "pear")));
        });

    [Fact]
    public void Adopted_table_keeps_the_references_that_its_program_does_not_know() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await PutAsync(_blog.Posts, new Post(1, Author: 1));
            await Client.RunAsync(t => t.DeleteAsync(new TupleKey("table:author")));
            var old = new OldBlog(isPartitioned: true);
            await old.Authors.MigrateAsync(Client);
            Assert.Contains("post.author", await RefusalOfAsync(() => DeleteAuthorAsync(old)));
        });

    [Fact]
    public void Clearing_that_stops_halfway_says_so() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, [.. Enumerable.Range(0, 600).Select(id => new Author(id))]);
            await PutAsync(_blog.Posts, new Post(1, Author: 599));
            var error = await Assert.ThrowsAsync<ReferenceViolationException>(() => _blog.Authors.ClearAsync(Client));
            Assert.EndsWith("512 records before it are deleted already", error.Message);
        });

    [Fact]
    public void Reference_of_a_deleted_table_can_be_dropped() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await Client.RunAsync(t => t.DeletePrefixAsync((TikvBytes)new TupleKey("table:post")));
            var old = new OldBlog(isPartitioned: true);
            Assert.Contains("DropIndexAsync with \"post.author\"", await RefusalOfAsync(() => DeleteAuthorAsync(old)));
            Assert.True(await old.Authors.DropIndexAsync(Client, "post.author"));
            await DeleteAuthorAsync(old);
        });

    [Fact]
    public void Child_notices_a_parent_that_has_forgotten_it() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await PutAsync(_blog.Posts, new Post(1, Author: 1));
            await Client.RunAsync(t => t.DeletePrefixAsync((TikvBytes)new TupleKey("table:author")));
            await Task.Delay(_lease, Time);
            await PutAsync(new OldBlog().Authors, new Author(2));
            Assert.Contains("BuildAsync", await RefusalOfAsync(() => PutAsync(_blog.Posts, new Post(2, Author: 2))));
            var orphans = await Assert.ThrowsAsync<IndexBuildException>(() => _blog.ByAuthor.BuildAsync(Client));
            Assert.Equal(new(0, 1), orphans.Report.Violations.Single().Key);
            await PutAsync(_blog.Posts, new Post(1, Author: 2));
            await _blog.ByAuthor.BuildAsync(Client);
            await PutAsync(_blog.Posts, new Post(2, Author: 2));
        });

    private Task DeleteAuthorAsync(OldBlog program) => Client.RunAsync(t => program.Authors.DeleteAsync(t, 1));
}
