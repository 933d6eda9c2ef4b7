using TiKvActors.Client;

record User(Guid Id, string Username, string Email, string PasswordHash, string? Bio = null, string? Image = null);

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

record Secret(string Name, byte[] Value);

/// <summary>The whole data layer. Deleting an article deletes its favorites and comments.</summary>
static class Db
{
    public static readonly TikvTable<User> Users = new("user", u => new(u.Id));
    public static readonly TikvUniqueIndex<User> UserByName = Users.UniqueIndex("username", u => new(u.Username));
    public static readonly TikvUniqueIndex<User> UserByEmail = Users.UniqueIndex("email", u =>
        new(u.Email.ToLowerInvariant())
    );
    public static readonly TikvTable<Follow> Follows = new("follow", f => new(f.Follower, f.Author));

    public static readonly TikvTable<Article> Articles = new("article", a => new(a.Id));
    public static readonly TikvUniqueIndex<Article> BySlug = Articles.UniqueIndex("slug", a => new(a.Slug));
    public static readonly TikvIndex<Article> ByTime = Articles.Index("time", a => new(a.Created));
    public static readonly TikvIndex<Article> ByAuthor = Articles.Index("author", a => new(a.Author, a.Created));
    public static readonly TikvIndex<Article> ByTag = Articles.Index("tag", a =>
        a.Tags.Select(tag => new TupleKey(tag, a.Created))
    );

    public static readonly TikvTable<Favorite> Favorites = new("favorite", f =>
        new(f.User, f.ArticleCreated, f.Article)
    );
    public static readonly TikvIndex<Favorite> FavoritesOf = Favorites.Reference(
        "article",
        Articles,
        f => new(f.Article),
        OnDelete.Cascade
    );

    public static readonly TikvTable<Comment> Comments = new("comment", c => new(c.Id));
    public static readonly TikvIndex<Comment> CommentsOf = Comments.Reference(
        "article",
        Articles,
        c => new(c.Article),
        OnDelete.Cascade
    );

    public static readonly TikvTable<Tag> Tags = new("tag", t => new(t.Name));
    public static readonly TikvTable<Secret> Secrets = new("secret", s => new(s.Name));
}
