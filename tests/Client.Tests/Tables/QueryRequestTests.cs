using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>The requests of queries: a store sends records with their entries, and the client reads the rest.</summary>
public sealed class QueryRequestTests : TableTestBase
{
    private static readonly Post[] _posts = [.. Enumerable.Range(1, 5).Select(id => new Post(id, $"s{id}", "a"))];
    private static readonly ScanOptions _three = new() { Limit = 3 };

    private readonly Blog _blog = new();

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void Query_of_the_latest_state_is_one_request(bool isPartitioned, bool isCovering) =>
        Time.Run(async () =>
        {
            var blog = new Blog(isPartitioned, isCovering: isCovering);
            var byTag = isPartitioned ? blog.ByTag.In(0) : blog.ByTag;
            var bySlug = isPartitioned ? blog.BySlug.In(0) : blog.BySlug;
            await PutAsync(blog.Posts, _posts);
            Cluster.KvRequests.Clear();

            var first = await byTag.PageAsync(Client, new("a"), null, _three);
            var second = await byTag.PageAsync(Client, new("a"), first.ContinuationToken, _three);
            Assert.Equal(_posts, first.Items.Concat(second.Items));
            Assert.Null(second.ContinuationToken);
            var last = await byTag.ScanAsync(Client, null, _three with { Reverse = true }).ToListAsync();
            Assert.Equal(_posts.Reverse().Take(3), last);
            Assert.Equal(_posts[..3], (await blog.Posts.PageAsync(Client, new(0), null, _three)).Items);
            Assert.Equal(_posts[1], await bySlug.GetAsync(Client, "s2"));
            Assert.Equal("latest latest latest latest latest", TakeRequests());
        });

    [Fact]
    public void Snapshot_and_transaction_get_records_with_their_entries() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, _posts);
            Cluster.KvRequests.Clear();
            using var snapshot = await Client.SnapshotAsync();
            Assert.Equal(_posts, await _blog.ByTag.ScanAsync(snapshot).ToListAsync());
            Assert.Equal(_posts[1], await _blog.BySlug.GetAsync(snapshot, "s2"));
            await using var transaction = await Client.BeginAsync();
            Assert.Equal(_posts, (await _blog.ByTag.PageAsync(transaction)).Items);
            Assert.Equal("Scan Get Scan", TakeRequests());

            var changed = _posts[0] with { Slug = "own" };
            await _blog.Posts.PutAsync(transaction, changed);
            Assert.Equal(changed, (await _blog.ByTag.PageAsync(transaction)).Items[0]);
        });

    [Fact]
    public void Commit_validates_a_record_that_came_with_its_entry() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, _posts);
            await using var transaction = await Client.BeginAsync();
            await _blog.ByTag.PageAsync(transaction);
            await PutAsync(_blog.Posts, _posts[2] with { Slug = "other" });
            await transaction.PutAsync("summary", "five posts");
            await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
        });

    [Fact]
    public void Records_in_another_region_are_fetched() =>
        Time.Run(async () =>
        {
            Cluster.SplitTxn("\u0002table:post\0\u0002record");
            await PutAsync(_blog.Posts, _posts);
            Cluster.KvRequests.Clear();
            Assert.Equal(_posts, (await _blog.ByTag.PageAsync(Client)).Items);
            Assert.Equal(_posts[1], await _blog.BySlug.GetAsync(Client, "s2"));
            Assert.Equal("Scan BatchGet latest latest", TakeRequests());
        });

    [Fact]
    public void Client_uses_snapshots_for_a_while_after_an_older_store_has_answered() =>
        Time.Run(async () =>
        {
            Cluster.MapsKeys = false;
            await PutAsync(_blog.Posts, _posts);
            Cluster.KvRequests.Clear();
            Assert.Equal(_posts, (await _blog.ByTag.PageAsync(Client)).Items);
            Assert.Equal(_posts, (await _blog.ByTag.PageAsync(Client)).Items);
            Assert.Equal("latest Scan BatchGet Scan BatchGet", TakeRequests());

            Cluster.MapsKeys = true;
            await Task.Delay(TimeSpan.FromSeconds(10), Time);
            await PutAsync(_blog.Posts, _posts[0]);
            Cluster.KvRequests.Clear();
            await _blog.ByTag.PageAsync(Client);
            Assert.Equal("latest", TakeRequests());
        });

    [Fact]
    public void Page_behind_many_deleted_entries_is_read_in_a_snapshot() =>
        Time.Run(async () =>
        {
            Post[] deleted = [.. Enumerable.Range(-300, 300).Select(id => new Post(id, Tags: "a"))];
            await PutAsync(_blog.Posts, [.. deleted, .. _posts]);
            await Client.RunAsync(transaction => _blog.Posts.BatchDeleteAsync(transaction, deleted.Select(p => p.Key)));
            Cluster.KvRequests.Clear();
            Assert.Equal(_posts, (await _blog.ByTag.PageAsync(Client)).Items);
            Assert.Equal("latest Scan", TakeRequests());
        });

    [Fact]
    public void Records_that_do_not_fit_the_response_are_fetched() =>
        Time.Run(async () =>
        {
            var table = new TikvTable<Post, int>("large", post => post.Id);
            var byAuthor = table.Index("author", post => post.Author);
            Post[] large = [.. _posts.Select(post => post with { Tags = new string('x', 400_000) })];
            await PutAsync(table, large);
            Cluster.KvRequests.Clear();
            Assert.Equal(large, (await byAuthor.PageAsync(Client)).Items);
            Assert.Equal("latest Scan BatchGet", TakeRequests());
            Assert.Equal(large, (await table.PageAsync(Client)).Items);
        });

    [Fact]
    public void Short_scan_returns_the_records_before_an_unreadable_one() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, _posts);
            await Client.RunAsync(t => t.PutAsync(new TupleKey("table:post", "record", 0, 3), "no JSON"));
            var scan = _blog.Posts.ScanAsync(Client, null, _three);
            Assert.Equal(_posts[..2], await scan.Take(2).ToListAsync());
            await Assert.ThrowsAsync<UnreadableValueException>(async () => await scan.ToListAsync());
        });

    private string TakeRequests()
    {
        var names = Cluster.KvRequests.Select(sent =>
            sent.Request is GetRequest { Version: ulong.MaxValue } or ScanRequest { Version: ulong.MaxValue }
                ? "latest"
                : sent.Request.Descriptor.Name.Replace("Request", "")
        );
        var text = string.Join(' ', names);
        Cluster.KvRequests.Clear();
        return text;
    }
}
