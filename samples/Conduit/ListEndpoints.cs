using TiKvActors.Client;

/// <summary>The specification pages by offsets, so a page reads all earlier ones. Tokens would avoid that.</summary>
record Window(int Limit = 20, int Offset = 0)
{
    public ScanOptions NewestFirst() =>
        Limit is >= 1 and <= 100 && Offset is >= 0 and <= 10_000
            ? new ScanOptions { Reverse = true, Limit = Offset + Limit }
            : throw ApiException.Invalid("limit", "must be 1 to 100, with an offset of 0 to 10000");
}

/// <summary>Lists of articles, the newest first. A list and its count come from one snapshot.</summary>
class ListEndpoints(ITransactionClient transactions)
{
    public void Map(RouteGroupBuilder open, RouteGroupBuilder secured)
    {
        open.MapGet("/articles", ListAsync);
        secured.MapGet("/articles/feed", FeedAsync);
        open.MapGet("/tags", () => new { tags = Db.Tags.ScanAsync(transactions).Select(tag => tag.Name) });
    }

    private async Task<object> ListAsync(
        Viewer viewer,
        [AsParameters] Window window,
        string? tag,
        string? author,
        string? favorited
    )
    {
        using var snapshot = await transactions.SnapshotAsync();
        var authorId = await IdOfAsync(snapshot, author);
        var fanId = await IdOfAsync(snapshot, favorited);
        // With several filters, one index finds the candidates, and all of them must be read.
        var isCombined = new[] { tag, author, favorited }.Count(filter => filter is not null) > 1;
        var options = isCombined ? window.NewestFirst() with { Limit = null } : window.NewestFirst();
        var found = (fanId, authorId, tag) switch
        {
            (not null, _, _) => await FindFavoritesAsync(snapshot, fanId.Value, options),
            (_, not null, _) => await FindAsync(snapshot, Db.ByAuthor, new(authorId), options),
            (_, _, not null) => await FindAsync(snapshot, Db.ByTag, new(tag), options),
            _ => await FindAsync(snapshot, Db.ByTime, TupleRange.All, options),
        };
        var matches = found.Newest.FindAll(a =>
            (author is null || a.Author == authorId) && (tag is null || a.Tags.Contains(tag))
        );
        return await ViewAsync(snapshot, viewer, window, new Found(matches, isCombined ? matches.Count : found.Count));
    }

    private async Task<object> FeedAsync(Viewer viewer, [AsParameters] Window window)
    {
        var options = window.NewestFirst();
        using var snapshot = await transactions.SnapshotAsync();
        var follows = await Db.Follows.ScanAsync(snapshot, new(viewer.Id)).ToListAsync();
        var lists = await Task.WhenAll(follows.Select(f => FindAsync(snapshot, Db.ByAuthor, new(f.Author), options)));
        var merged = lists.SelectMany(list => list.Newest).OrderByDescending(article => article.Created);
        return await ViewAsync(snapshot, viewer, window, new Found([.. merged], lists.Sum(list => list.Count)));
    }

    /// <returns>Null without a name. The id of an unknown user is empty, and matches nothing.</returns>
    private static async Task<Guid?> IdOfAsync(ISnapshot snapshot, string? name) =>
        name is null ? null : (await Db.UserByName.GetAsync(snapshot, name))?.Id ?? Guid.Empty;

    private static async Task<Found> FindAsync(
        ISnapshot snapshot,
        TikvIndex<Article> index,
        TupleRange range,
        ScanOptions options
    )
    {
        var count = index.CountAsync(snapshot, range);
        return new Found(await index.ScanAsync(snapshot, range, options).ToListAsync(), await count);
    }

    private static async Task<Found> FindFavoritesAsync(ISnapshot snapshot, Guid user, ScanOptions options)
    {
        var count = Db.Favorites.CountAsync(snapshot, new(user));
        var favorites = await Db.Favorites.ScanAsync(snapshot, new(user), options).ToListAsync();
        var articles = await Db.Articles.BatchGetAsync(snapshot, favorites.Select(f => f.Article));
        return new Found([.. articles.Cast<Article>()], await count);
    }

    private static async Task<object> ViewAsync(ISnapshot snapshot, Viewer viewer, Window window, Found found)
    {
        var page = found.Newest.Skip(window.Offset).Take(window.Limit);
        var views = await Task.WhenAll(page.Select(article => viewer.ViewAsync(snapshot, article)));
        return new { articles = views.Select(view => view with { Body = null }), articlesCount = found.Count };
    }

    private sealed record Found(List<Article> Newest, long Count);
}
