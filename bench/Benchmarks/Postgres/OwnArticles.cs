using TiKvActors.Client;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Articles in a table.</summary>
internal sealed class OwnArticles(ITransactionClient transactions) : IArticles
{
    private static readonly TikvTable<Article> _table = new("article", a => new(a.Id));
    private static readonly TikvUniqueIndex<Article> _bySlug = _table.UniqueIndex("slug", a => new(a.Slug));
    private static readonly TikvIndex<Article> _byAuthor = _table.Index("author", a => new(a.Author, a.Created));
    private static readonly ScanOptions _newest = new() { Limit = Article.PageSize, Reverse = true };

    public Task InsertAsync(Article[] articles, CancellationToken cancellation) =>
        transactions.RunAsync(
            transaction => Task.WhenAll(articles.Select(a => _table.InsertAsync(transaction, a, cancellation))),
            null,
            cancellation
        );

    public Task<Article?> FindAsync(string slug, CancellationToken cancellation) =>
        _bySlug.GetAsync(transactions, new(slug), cancellation);

    public async Task<IReadOnlyList<Article>> NewestOfAsync(string author, CancellationToken cancellation) =>
        (await _byAuthor.PageAsync(transactions, new(author), null, _newest, cancellation)).Items;
}
