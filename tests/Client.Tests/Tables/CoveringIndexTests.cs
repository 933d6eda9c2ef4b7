namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests the indexes that hold their records, and look-ups without a timestamp.</summary>
public sealed class CoveringIndexTests : TableTestBase
{
    private static readonly TimeSpan _lease = TimeSpan.FromSeconds(3);
    private readonly Blog _blog = new(isCovering: true);

    [Fact]
    public void Query_is_one_scan_and_sees_each_change_of_a_record() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1, "fig", Tags: "ab"));
            await PutAsync(_blog.Posts, new Post(1, "pear", Tags: "ab"));
            var requests = await RequestsOfAsync(async transaction =>
                Assert.Equal("pear", (await _blog.ByTag.PageAsync(transaction, new("b"))).Items.Single().Slug)
            );
            Assert.Equal("Scan", requests);
        });

    [Fact]
    public void Repair_updates_an_outdated_copy() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1, "fig"));
            var key = new TupleKey("table:post", "record", 0, 1);
            await Client.RunAsync(t => t.PutAsync(key, Client.Serializer.Serialize(new Post(1, "fig", Author: 7))));
            var report = await _blog.BySlug.VerifyAsync(Client, repair: true);
            Assert.Equal((1, 0), (report.MissingEntries, report.StaleEntries));
            Assert.Equal(7, (await _blog.BySlug.GetAsync(Client, "fig"))!.Author);
            Assert.Equal(0, (await _blog.BySlug.VerifyAsync(Client)).MissingEntries);
        });

    [Fact]
    public void Rewrite_gives_the_copies_the_newest_form() =>
        Time.Run(async () =>
        {
            var older = new TikvTable<Named, int>("item", item => item.Id);
            older.Index("id", item => item.Id, isCovering: true);
            await PutAsync(older, new Named(1, "fig"));
            var newer = new TikvTable<Titled, int>("item", item => item.Id);
            newer.Index("id", item => item.Id, isCovering: true);
            newer.Migration(1).Rename("name", "title");
            await newer.MigrateAsync(Client);
            await newer.RewriteAsync(Client);

            var newest = new TikvTable<Titled, int>("item", item => item.Id);
            var byId = newest.Index("id", item => item.Id, isCovering: true);
            newest.Migration(1);
            Assert.Equal(new Titled(1, "fig"), await byId.ScanAsync(Client).SingleAsync());
        });

    [Fact]
    public void Index_that_becomes_covering_needs_a_build() =>
        Time.Run(async () =>
        {
            await PutAsync(new Blog().Posts, new Post(1, "fig"));
            Assert.Contains("BuildAsync", await RefusalOfAsync(() => PutAsync(_blog.Posts, new Post(2))));
        });

    [Theory]
    [InlineData(true, "fig", 1)]
    [InlineData(false, "fig", 1)]
    [InlineData(false, "pear", 1)]
    public void Lookup_needs_no_timestamp(bool isCovering, string slug, int gets) =>
        Time.Run(async () =>
        {
            var blog = new Blog(isCovering: isCovering);
            await PutAsync(blog.Posts, new Post(1, "fig"));
            Cluster.KvRequests.Clear();
            Assert.Equal(slug == "fig", await blog.BySlug.GetAsync(Client, slug) is not null);
            var versions = Cluster.KvRequests.Select(sent => ((Protocol.Kvrpcpb.GetRequest)sent.Request).Version);
            Assert.Equal(Enumerable.Repeat(ulong.MaxValue, gets), versions);
        });

    /// <summary>A look-up sees this state if the record changes between its two gets. A snapshot never does.</summary>
    [Fact]
    public void Lookup_uses_a_snapshot_if_the_record_no_longer_has_the_value() =>
        Time.Run(async () =>
        {
            var blog = new Blog();
            await PutAsync(blog.Posts, new Post(1, "fig"));
            var key = new TupleKey("table:post", "record", 0, 1);
            await Client.RunAsync(t => t.PutAsync(key, Client.Serializer.Serialize(new Post(1, "pear"))));
            await Assert.ThrowsAsync<UnreadableValueException>(() => blog.BySlug.GetAsync(Client, "fig"));
        });

    [Fact]
    public void Lookup_notices_an_index_that_another_program_has_dropped() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1, "fig"));
            await _blog.Posts.DropIndexAsync(await ConnectAsync(), "slug");
            await Assert.ThrowsAsync<IndexNotReadyException>(() => _blog.BySlug.GetAsync(Client, "fig"));
        });

    [Fact]
    public void Steady_lookups_renew_their_lease_in_the_background() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1, "fig"));
            Cluster.KvRequests.Clear();
            for (var i = 0; i < 50; i++)
            {
                await Task.Delay(_lease / 10, Time);
                Assert.NotNull(await _blog.BySlug.GetAsync(Client, "fig"));
            }

            var gets = Cluster.KvRequests.Select(sent => sent.Request).OfType<Protocol.Kvrpcpb.GetRequest>();
            Assert.Equal(Enumerable.Repeat(ulong.MaxValue, 50), gets.Select(get => get.Version));
        });

    private sealed record Named(int Id, string Name);

    private sealed record Titled(int Id, string Title);
}
