using TiKvActors.Client;

record User(
    Guid Id,
    string Username,
    string Email,
    string PasswordHash,
    string? Bio = null,
    string? Image = null,
    string? ConfirmedEmail = null
);

record Follow(Guid Follower, Guid Author);

record Article(
    Guid Id,
    Guid Author,
    string Slug,
    string Title,
    string Description,
    string Body,
    string[] Tags,
    DateTime Created,
    DateTime Updated
);

/// <summary>Its key has the time of the article, so that a user's favorites are in the order of every list.</summary>
record Favorite(Guid User, DateTime ArticleCreated, Guid Article);

record Comment(long Id, Guid Article, Guid Author, string Body, DateTime Created);

record Tag(string Name);

/// <summary>A link that a user gets by mail, to prove that the address is theirs.</summary>
record Confirmation(string Code, Guid User, string Email, DateTime Expires);

record Secret(string Name, byte[] Value);

/// <summary>The whole data layer. Deleting an article deletes its favorites and comments.</summary>
static class Db
{
    public static readonly TikvTable<User, Guid> Users = new("user", u => u.Id);
    public static readonly TikvUniqueIndex<User, string> UserByName = Users.UniqueIndex("username", u => u.Username);
    public static readonly TikvUniqueIndex<User, string> UserByEmail = Users.UniqueIndex("email", u =>
        u.Email.ToLowerInvariant()
    );
    public static readonly TikvQueue<WelcomeMail> Outbox = new("welcome");
    public static readonly TikvTable<Confirmation, string> Confirmations = new("confirmation", c => c.Code);
    public static readonly TikvIndex<Confirmation> ByExpiry = Confirmations.Expiry(c => c.Expires);
    public static readonly TikvTable<Follow, (Guid, Guid)> Follows = new("follow", f => (f.Follower, f.Author));

    public static readonly TikvTable<Article, Guid> Articles = new("article", a => a.Id);
    public static readonly TikvUniqueIndex<Article, string> BySlug = Articles.UniqueIndex("slug", a => a.Slug);
    public static readonly TikvIndex<Article> ByTime = Articles.Index("time", a => a.Created);
    public static readonly TikvIndex<Article> ByAuthor = Articles.Index("author", a => (a.Author, a.Created));
    public static readonly TikvIndex<Article> ByTag = Articles.MultiIndex("tag", a =>
        a.Tags.Select(tag => (tag, a.Created))
    );

    public static readonly TikvTable<Favorite, (Guid, DateTime, Guid)> Favorites = new("favorite", f =>
        (f.User, f.ArticleCreated, f.Article)
    );
    public static readonly TikvIndex<Favorite> FavoritesOf = Favorites.Reference(
        "article",
        Articles,
        f => f.Article,
        OnDelete.Cascade
    );

    public static readonly TikvTable<Comment, long> Comments = new("comment", c => c.Id);
    public static readonly TikvIndex<Comment> CommentsOf = Comments.Reference(
        "article",
        Articles,
        c => c.Article,
        OnDelete.Cascade
    );

    public static readonly TikvQueue<CommentMail> CommentMails = new("comment");
    public static readonly TikvQueue<DailyReport> Reports = new("report");

    public static readonly TikvTable<Tag, string> Tags = new("tag", t => t.Name);
    public static readonly TikvTable<Secret, string> Secrets = new("secret", s => s.Name);

    /// <summary>Activates the migrations that this release declares. Releases without them are then refused.</summary>
    public static async Task MigrateAsync(ITransactionClient transactions)
    {
        await Users.MigrateAsync(transactions);
        await Confirmations.MigrateAsync(transactions);
        await Follows.MigrateAsync(transactions);
        await Articles.MigrateAsync(transactions);
        await Favorites.MigrateAsync(transactions);
        await Comments.MigrateAsync(transactions);
        await Tags.MigrateAsync(transactions);
        await Secrets.MigrateAsync(transactions);
    }
}
