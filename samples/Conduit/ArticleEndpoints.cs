using Slugify;
using TiKvActors.Client;
using static ApiException;

record ArticleRequest(ArticleFields? Article);

record ArticleFields(string? Title, string? Description, string? Body, string?[]? TagList);

record CommentRequest(CommentFields? Comment);

record CommentFields(string? Body);

/// <summary>Single articles, with their favorites and comments.</summary>
class ArticleEndpoints(ITransactionClient transactions)
{
    private readonly TikvSequence _commentIds = new(transactions, "last-comment");

    public void Map(RouteGroupBuilder open, RouteGroupBuilder secured)
    {
        secured.MapPost("/articles", CreateAsync);
        open = open.MapGroup("/articles/{slug}");
        secured = secured.MapGroup("/articles/{slug}");
        open.MapGet("", (Viewer viewer, string slug) => ViewAsync(viewer, slug, likes: null));
        secured.MapPut("", UpdateAsync);
        secured.MapDelete("", DeleteAsync);
        secured.MapPost("/favorite", (Viewer viewer, string slug) => ViewAsync(viewer, slug, likes: true));
        secured.MapDelete("/favorite", (Viewer viewer, string slug) => ViewAsync(viewer, slug, likes: false));
        open.MapGet("/comments", ListCommentsAsync);
        secured.MapPost("/comments", CommentAsync);
        secured.MapDelete("/comments/{id}", DeleteCommentAsync);
    }

    /// <summary>Ends with a part of the id, because articles may have the same title.</summary>
    private static string SlugOf(string title, Guid id) =>
        new SlugHelper().GenerateSlug($"{title} {id.ToString()[..8]}");

    private static async Task<Article> FindAsync(ITransactionalReader reader, string slug) =>
        await Db.BySlug.GetAsync(reader, slug) ?? throw NotFound("article");

    private static async Task<Article> FindOwnAsync(ITransactionalReader reader, Viewer viewer, string slug)
    {
        var article = await FindAsync(reader, slug);
        return article.Author == viewer.Id ? article : throw Forbidden("article");
    }

    private Task<IResult> CreateAsync(Viewer viewer, ArticleRequest request)
    {
        var fields = request.Article ?? throw Invalid("article", "is missing");
        var title = Required("title", fields.Title);
        var description = Required("description", fields.Description);
        var body = Required("body", fields.Body);
        string[] tags = [.. (fields.TagList ?? []).Select(tag => Required("tagList", tag)).Distinct().Order()];
        var id = Guid.NewGuid();
        var now = DateTime.UtcNow;
        var article = new Article(id, viewer.Id, SlugOf(title, id), title, description, body, tags, now, now);
        return transactions.RunAsync(async transaction =>
        {
            await Db.Articles.InsertAsync(transaction, article);
            // If known tags were written again, all articles with a popular one would conflict.
            var known = await Db.Tags.BatchGetAsync(transaction, tags);
            await Db.Tags.BatchPutAsync(transaction, tags.Select(tag => new Tag(tag)).Except(known.OfType<Tag>()));
            var view = await viewer.ViewAsync(transaction.WithoutValidation(), article);
            return Results.Created($"/api/articles/{article.Slug}", new { article = view });
        });
    }

    private Task<object> UpdateAsync(Viewer viewer, string slug, ArticleRequest request) =>
        transactions.RunAsync<object>(async transaction =>
        {
            var old = await FindOwnAsync(transaction, viewer, slug);
            var title = Required("title", request.Article?.Title ?? old.Title);
            var article = old with
            {
                Title = title,
                Slug = SlugOf(title, old.Id),
                Description = Required("description", request.Article?.Description ?? old.Description),
                Body = Required("body", request.Article?.Body ?? old.Body),
                Updated = DateTime.UtcNow,
            };
            await Db.Articles.PutAsync(transaction, article);
            return new { article = await viewer.ViewAsync(transaction.WithoutValidation(), article) };
        });

    private Task<IResult> DeleteAsync(Viewer viewer, string slug) =>
        transactions.RunAsync(async transaction =>
        {
            var article = await FindOwnAsync(transaction, viewer, slug);
            await Db.Articles.DeleteAsync(transaction, article.Id);
            return Results.NoContent();
        });

    /// <param name="likes">Whether the article is a favorite of the viewer from now on; null changes nothing.</param>
    private Task<object> ViewAsync(Viewer viewer, string slug, bool? likes) =>
        transactions.RunAsync<object>(async transaction =>
        {
            var article = await FindAsync(transaction, slug);
            var favorite = viewer.FavoriteOf(article);
            if (likes == true)
                await Db.Favorites.PutAsync(transaction, favorite);
            if (likes == false)
                await Db.Favorites.DeleteAsync(transaction, Db.Favorites.KeyOf(favorite));
            // The view counts the favorites. If the commit validated that, all fans of an article would conflict.
            return new { article = await viewer.ViewAsync(transaction.WithoutValidation(), article) };
        });

    private async Task<object> ListCommentsAsync(Viewer viewer, string slug)
    {
        using var snapshot = await transactions.SnapshotAsync();
        var article = await FindAsync(snapshot, slug);
        var comments = await Db.CommentsOf.ScanAsync(snapshot, new(article.Id)).OrderBy(c => c.Created).ToListAsync();
        return new { comments = await Task.WhenAll(comments.Select(comment => viewer.ViewAsync(snapshot, comment))) };
    }

    private async Task<object> CommentAsync(Viewer viewer, string slug, CommentRequest request)
    {
        var body = Required("body", request.Comment?.Body);
        var id = await _commentIds.NextAsync();
        return await transactions.RunAsync(async transaction =>
        {
            var article = await FindAsync(transaction, slug);
            var comment = new Comment(id, article.Id, viewer.Id, body, DateTime.UtcNow);
            await Db.Comments.InsertAsync(transaction, comment);
            await new CommentMail(article.Author, slug, body).EnqueueAsync(transaction);
            return new { comment = await viewer.ViewAsync(transaction, comment) };
        });
    }

    private Task<IResult> DeleteCommentAsync(Viewer viewer, string slug, long id) =>
        transactions.RunAsync(async transaction =>
        {
            var article = await FindAsync(transaction, slug);
            var comment = await Db.Comments.GetAsync(transaction, id);
            if (comment?.Article != article.Id)
                throw NotFound("comment");
            if (comment.Author != viewer.Id)
                throw Forbidden("comment");
            await Db.Comments.DeleteAsync(transaction, id);
            return Results.NoContent();
        });
}
