namespace TiKvActors.Benchmarks.Postgres;

/// <summary>A document of about 600 bytes. It is public for Marten.</summary>
public sealed record Article(Guid Id, string Slug, string Author, long Created, string Body)
{
    internal const int Count = 20_000;
    internal const int PageSize = 20;
    private const int Authors = 200;

    internal static IEnumerable<Article[]> Generate() => Enumerable.Range(0, Count).Select(i => Of(i)).Chunk(500);

    internal static Article Of(long number) =>
        new(Guid.NewGuid(), SlugOf(number), AuthorOf(number), DateTime.UtcNow.Ticks, Random.Shared.GetHexString(480));

    internal static string SlugOf(long number) => $"article-{number}";

    internal static string AuthorOf(long number) => $"author-{number % Authors}";
}

/// <summary>Articles with a unique index of their slugs, and an index by author and time.</summary>
internal interface IArticles
{
    Task InsertAsync(Article[] articles, CancellationToken cancellation);

    Task<Article?> FindAsync(string slug, CancellationToken cancellation);

    Task<IReadOnlyList<Article>> NewestOfAsync(string author, CancellationToken cancellation);
}
