using Marten;
using Npgsql;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Articles as documents of Marten, with computed indexes, lightweight sessions and LINQ.</summary>
internal sealed class MartenArticles(NpgsqlDataSource pool) : IArticles
{
    private readonly DocumentStore _store = DocumentStore.For(options =>
    {
        options.Connection(pool);
        options.Schema.For<Article>().UniqueIndex(a => a.Slug).Index([a => a.Author, a => a.Created]);
    });

    public async Task InsertAsync(Article[] articles, CancellationToken cancellation)
    {
        await using var session = _store.LightweightSession();
        session.Insert(articles);
        await session.SaveChangesAsync(cancellation);
    }

    public async Task<Article?> FindAsync(string slug, CancellationToken cancellation)
    {
        await using var session = _store.QuerySession();
        return await session.Query<Article>().FirstOrDefaultAsync(a => a.Slug == slug, cancellation);
    }

    public async Task<IReadOnlyList<Article>> NewestOfAsync(string author, CancellationToken cancellation)
    {
        await using var session = _store.QuerySession();
        var newest = session.Query<Article>().Where(a => a.Author == author).OrderByDescending(a => a.Created);
        return await newest.Take(Article.PageSize).ToListAsync(cancellation);
    }
}
