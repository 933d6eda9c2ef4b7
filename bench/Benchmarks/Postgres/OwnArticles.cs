using TiKvActors.Client;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Articles in a table.</summary>
internal sealed class OwnArticles(ITransactionClient transactions) : IArticles
{
    private static readonly TikvTable<Article, Guid> _table = new("article", a => a.Id);
    private static readonly TikvUniqueIndex<Article, string> _bySlug = _table.UniqueIndex("slug", a => a.Slug);
    private static readonly TikvIndex<Article> _byAuthor = _table.Index("author", a => (a.Author, a.Created));
    private static readonly ScanOptions _newest = new() { Limit = Article.PageSize, Reverse = true };

    public Task InsertAsync(Article[] articles, CancellationToken cancellation) =>
        transactions.RunAsync(
            transaction => _table.BatchInsertAsync(transaction, articles, cancellation),
            null,
            cancellation
        );

    public Task<Article?> FindAsync(string slug, CancellationToken cancellation) =>
        _bySlug.GetAsync(transactions, slug, cancellation);

    public async Task<IReadOnlyList<Article>> NewestOfAsync(string author, CancellationToken cancellation) =>
        (await _byAuthor.PageAsync(transactions, new(author), null, _newest, cancellation)).Items;
}
