using System.Globalization;
using System.Security.Claims;
using System.Text.Json.Serialization;
using TiKvActors.Client;

record ProfileView(string Username, string? Bio, string? Image, bool Following);

record CommentView(long Id, string CreatedAt, string UpdatedAt, string Body, ProfileView Author);

/// <param name="Body">Lists leave it out.</param>
record ArticleView(
    string Slug,
    string Title,
    string Description,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Body,
    string[] TagList,
    string CreatedAt,
    string UpdatedAt,
    bool Favorited,
    long FavoritesCount,
    ProfileView Author
);

/// <summary>The user who sends a request, and how records look to that user.</summary>
/// <param name="Id">Empty without a login.</param>
record Viewer(Guid Id)
{
    public static ValueTask<Viewer?> BindAsync(HttpContext http) =>
        new(new Viewer(Guid.TryParse(http.User.FindFirstValue(ClaimTypes.NameIdentifier), out var id) ? id : default));

    public Favorite FavoriteOf(Article article) => new(Id, article.Created, article.Id);

    public async Task<bool> LikesAsync(ITransactionalReader reader, Article article) =>
        await Db.Favorites.GetAsync(reader, Db.Favorites.KeyOf(FavoriteOf(article))) is not null;

    public async Task<ProfileView> ViewProfileAsync(ITransactionalReader reader, Guid userId)
    {
        var follow = Db.Follows.GetAsync(reader, (Id, userId));
        var user = await Db.Users.GetAsync(reader, userId);
        return new ProfileView(user!.Username, user.Bio, user.Image, await follow is not null);
    }

    public async Task<ArticleView> ViewAsync(ITransactionalReader reader, Article article)
    {
        // These reads share a round trip.
        var likes = LikesAsync(reader, article);
        var favorites = Db.FavoritesOf.CountAsync(reader, new(article.Id));
        var author = ViewProfileAsync(reader, article.Author);
        return new ArticleView(
            article.Slug,
            article.Title,
            article.Description,
            article.Body,
            article.Tags,
            Format(article.Created),
            Format(article.Updated),
            await likes,
            await favorites,
            await author
        );
    }

    public async Task<CommentView> ViewAsync(ITransactionalReader reader, Comment comment)
    {
        var time = Format(comment.Created);
        return new CommentView(comment.Id, time, time, comment.Body, await ViewProfileAsync(reader, comment.Author));
    }

    private static string Format(DateTime utc) =>
        utc.ToString("yyyy-MM-ddTHH:mm:ss.fffZ", CultureInfo.InvariantCulture);
}
