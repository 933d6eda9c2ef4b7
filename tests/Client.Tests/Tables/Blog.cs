namespace TiKvActors.Client.Tests.Tables;

internal sealed record Author(int Id);

internal sealed record Post(int Id, string? Slug = null, string Tags = "", int? Author = null, int Tenant = 0)
{
    internal (int Tenant, int Id) Key => (Tenant, Id);
}

internal sealed record Reply(int Id, (int Tenant, int Id) Post, int? To = null);

/// <summary>The tables of an application's first version.</summary>
/// <param name="readsOnlyUntagged">True for a program whose class cannot read the posts that have tags.</param>
internal class OldBlog(bool isPartitioned = false, bool readsOnlyUntagged = false)
{
    public TikvTable<Author, int> Authors { get; } = new("author", author => author.Id);

    public TikvTable<Post, (int Tenant, int Id)> Posts { get; } =
        new(
            "post",
            post => readsOnlyUntagged && post.Tags.Length > 0 ? throw new FormatException() : post.Key,
            isPartitioned
        );
}

/// <summary>The second version, which adds indexes, a reference and a table.</summary>
internal sealed class Blog : OldBlog
{
    /// <param name="isChanged">True for a later version, with other functions for slugs and authors.</param>
    public Blog(
        bool isPartitioned = false,
        OnDelete onDelete = OnDelete.Cascade,
        bool isCovering = false,
        bool isChanged = false,
        bool readsOnlyUntagged = false
    )
        : base(isPartitioned, readsOnlyUntagged)
    {
        BySlug = Posts.UniqueIndex("slug", post => SlugOf(post, isChanged), isCovering);
        ByTag = Posts.MultiIndex("tag", post => post.Tags.Select(tag => ($"{tag}", post.Id)), isCovering);
        ByAuthor = Posts.Reference("author", Authors, post => AuthorOf(post, isChanged), onDelete);
        ByPost = Replies.Reference("post", Posts, reply => reply.Post, OnDelete.Cascade);
        Replies.Reference("to", Replies, reply => reply.To, onDelete);
    }

    public TikvTable<Reply, int> Replies { get; } = new("reply", reply => reply.Id);

    public TikvUniqueIndex<Post, string?> BySlug { get; }

    public TikvIndex<Post> ByTag { get; }

    public TikvIndex<Post> ByAuthor { get; }

    public TikvIndex<Reply> ByPost { get; }

    /// <summary>The changed function gives two slugs the same value.</summary>
    public static string? SlugOf(Post post, bool isChanged) =>
        isChanged ? post.Slug?.Replace("s5", "s4").Insert(0, "/") : post.Slug;

    public static int? AuthorOf(Post post, bool isChanged) => isChanged ? (post.Author + 1) % 3 : post.Author;
}
