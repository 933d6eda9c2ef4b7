using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The examples of tables in docs/coding. ReadmeTests runs them.</summary>
internal static class TablesExample
{
    // begin
    public record Author(string Name);

    public record Article(int Id, string Author, string Slug, string[] Tags, DateTime Created);

    public static class Blog
    {
        public static readonly TikvTable<Author, string> Authors = new("author", a => a.Name);
        public static readonly TikvTable<Article, int> Articles = new("article", a => a.Id);
        public static readonly TikvUniqueIndex<Article, string> BySlug = Articles.UniqueIndex("slug", a => a.Slug);
        public static readonly TikvIndex<Article> ByTag = Articles.MultiIndex("tag", a =>
            a.Tags.Select(tag => (tag, a.Created))
        );
        public static readonly TikvIndex<Article> ByAuthor = Articles.Reference(
            "author",
            Authors,
            a => a.Author,
            OnDelete.Cascade
        );
    }

    // end

    // begin
    public readonly record struct OrderId(Guid Value);

    public record Order(OrderId Id, string Status, decimal Total, DateTime Created);

    public static class Shop
    {
        public static readonly TikvTable<Order, Guid> Orders = new("order", o => o.Id.Value);
        public static readonly TikvIndex<Order> ByTotal = Orders.Index("total", o => o.Total);
        public static readonly TikvIndex<Order> ByStatus = Orders.Index("status", o =>
            (o.Status, Descending.Of(o.Created))
        );
    }

    // end

    // begin
    public record Product(int Id, string Title, string Sku)
    {
        public required string Currency { get; init; }
    }

    public static class Catalog
    {
        public static readonly TikvTable<Product, int> Products = new("product", p => p.Id);
        public static readonly TableMigration First = Products
            .Migration(1)
            .Rename("name", "title")
            .Add("currency", _ => "EUR")
            .Convert<int, string>("sku", sku => $"{sku}", back: int.Parse);
    }

    // end

    // begin
    public record User(int Id, string Email);

    public static class Accounts
    {
        public static readonly TikvTable<User, int> Users = new("user", u => u.Id);
        public static readonly TikvUniqueIndex<User, string> ByExactEmail = Users.UniqueIndex("email", u => u.Email);
        public static readonly TikvUniqueIndex<User, string> ByEmail = Users
            .UniqueIndex("email", u => u.Email.ToLowerInvariant())
            .Version(2);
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

        Article? hello = await Blog.BySlug.GetAsync(client.Transactions, "hello");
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
            if (await Blog.Articles.GetAsync(txn, 1) is { } article)
                await Blog.Articles.PutAsync(txn, article with { Slug = "goodbye" });
        });
        // end
        // begin
        if (await Blog.Articles.GetVersionedAsync(client.Transactions, 1) is var (shown, version))
            await client.Transactions.RunAsync(txn =>
                Blog.Articles.ReplaceAsync(txn, shown with { Tags = [] }, version)
            );
        // end
        // begin
        var drafts = new TikvTable<Article, (string, int)>("draft", a => (a.Author, a.Id), isPartitioned: true);
        var draftBySlug = drafts.UniqueIndex("slug", a => a.Slug);
        await client.Transactions.RunAsync(txn => drafts.PutAsync(txn, new(2, "ada", "soon", [], DateTime.UtcNow)));
        var draft = await draftBySlug.In("ada").GetAsync(client.Transactions, "soon");
        // end
        // begin
        await Blog.ByTag.BuildAsync(client.Transactions, new Progress<TableReport>(console.WriteLine));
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
        await client.Transactions.RunAsync(txn => drafts.DeleteAsync(txn, (draft!.Author, draft.Id)));
        var changes = await drafts.WatchAsync(client, null, since).SelectMany(u => u.Changes).Take(2).ToListAsync();
        Assert.Equal(
            ["(\"ada\", 2)  > 2", "(\"ada\", 2) 2 > "],
            changes.Select(c => $"{c.Key} {c.Previous?.Id} > {c.Record?.Id}")
        );

        var order = new Order(new(Guid.NewGuid()), "open", 9.99m, DateTime.UtcNow);
        await client.Transactions.RunAsync(txn => Shop.Orders.InsertAsync(txn, order));
        Assert.Equal(order, await Shop.ByTotal.ScanAsync(client.Transactions, new() { Before = 10 }).SingleAsync());
        Assert.Equal(order, await Shop.ByStatus.ScanAsync(client.Transactions, new("open")).SingleAsync());
    }

    public static async Task MigrateAsync(ITikvClient client, TextWriter console)
    {
        var older = new TikvTable<OldProduct, int>("product", p => p.Id);
        await client.Transactions.RunAsync(txn => older.InsertAsync(txn, new(1, "Fig", 42)));
        // begin
        await Catalog.Products.MigrateAsync(client.Transactions);
        await Catalog.Products.RewriteAsync(client.Transactions, new Progress<TableReport>(console.WriteLine));
        // end
        Assert.Equal(new(1, "Fig", "42") { Currency = "EUR" }, await Catalog.Products.GetAsync(client.Transactions, 1));
        await LogInAsync(client, "Ada@example.com");
    }

    private static async Task LogInAsync(ITikvClient client, string email)
    {
        await client.Transactions.RunAsync(txn => Accounts.Users.InsertAsync(txn, new(1, email)));
        // begin
        using var snapshot = await client.Transactions.SnapshotAsync();
        var user = await Accounts.ByEmail.IsReadyAsync(snapshot)
            ? await Accounts.ByEmail.GetAsync(snapshot, email.ToLowerInvariant())
            : await Accounts.ByExactEmail.GetAsync(snapshot, email);
        // end
        Assert.Equal(1, user?.Id);
    }

    private sealed record OldProduct(int Id, string Name, int Sku);
}
