using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The examples of tables in docs/coding/dotnet.md and docs/coding/tables.md. ReadmeTests runs them.</summary>
internal static class TablesExample
{
    // begin
    public record Author(string Name);

    public record Article(int Id, string Author, string Slug, string[] Tags, DateTime Created);

    public static class Blog
    {
        public static readonly TikvTable<Author> Authors = new("author", a => new(a.Name));
        public static readonly TikvTable<Article> Articles = new("article", a => new(a.Id));
        public static readonly TikvUniqueIndex<Article> BySlug = Articles.UniqueIndex("slug", a => new(a.Slug));
        public static readonly TikvIndex<Article> ByTag = Articles.Index("tag", a =>
            a.Tags.Select(tag => new TupleKey(tag, a.Created))
        );
        public static readonly TikvIndex<Article> ByAuthor = Articles.Reference(
            "author",
            Authors,
            a => new(a.Author),
            OnDelete.Cascade
        );
    }

    // end

    public static async Task RunAsync(ITikvClient client, TextWriter console)
    {
        // begin
        await client.Transactions.RunAsync(async txn =>
        {
            await Blog.Authors.InsertAsync(txn, new Author("ada"));
            await Blog.Articles.InsertAsync(txn, new Article(1, "ada", "hello", ["dragons"], DateTime.UtcNow));
        });

        Article? hello = await Blog.BySlug.GetAsync(client.Transactions, new("hello"));
        // end
        // begin
        using var snapshot = await client.Transactions.SnapshotAsync();
        var newestFirst = new ScanOptions { Limit = 20, Reverse = true };
        Page<Article> page = await Blog.ByTag.PageAsync(snapshot, new("dragons"), continuationToken: null, newestFirst);
        long today = await Blog.ByTag.CountAsync(snapshot, new("dragons") { From = DateTime.UtcNow.AddDays(-1) });
        var suggestions = await Blog.BySlug.ScanAsync(snapshot, new() { StartsWith = "he" }).ToListAsync();
        // end
        Assert.Equal((1, 1, 1, 1), (hello?.Id, page.Items.Count, today, suggestions.Count));
        // begin
        await client.Transactions.RunAsync(async txn =>
        {
            if (await Blog.Articles.GetAsync(txn, new(1)) is { } article)
                await Blog.Articles.PutAsync(txn, article with { Slug = "goodbye" });
        });
        // end
        // begin
        var drafts = new TikvTable<Article>("draft", a => new(a.Id), partition: a => a.Author);
        var draftBySlug = drafts.UniqueIndex("slug", a => new(a.Slug));
        await client.Transactions.RunAsync(txn => drafts.PutAsync(txn, new(2, "ada", "soon", [], DateTime.UtcNow)));
        var draft = await draftBySlug.GetAsync(client.Transactions, new("ada", "soon"));
        // end
        // begin
        await Blog.ByTag.BuildAsync(client.Transactions, new Progress<IndexReport>(console.WriteLine));
        // end
        // begin
        await foreach (var update in Blog.Articles.WatchAsync(client, options: new() { CurrentValues = true }))
        {
            foreach (var change in update.Changes)
                console.WriteLine($"{change.Key}: {change.Record?.Slug ?? "deleted"}");
            if (update.Kind == UpdateKind.Progress)
                break; // Without this, it follows the changes from here on.
        }
        // end

        var since = new WatchOptions { From = WatchCursor.At(snapshot.Timestamp), PreviousValues = true };
        await client.Transactions.RunAsync(txn => drafts.DeleteAsync(txn, drafts.KeyOf(draft!)));
        var changes = await drafts.WatchAsync(client, null, since).SelectMany(u => u.Changes).Take(2).ToListAsync();
        Assert.Equal(
            ["(\"ada\", 2)  > 2", "(\"ada\", 2) 2 > "],
            changes.Select(c => $"{c.Key} {c.Previous?.Id} > {c.Record?.Id}")
        );
    }
}
