namespace TiKvActors.Client.Tests.Tables;

internal sealed record Author(int Id);

internal sealed record Post(int Id, string? Slug = null, string Tags = "", int? Author = null, int Tenant = 0)
{
    internal (int Tenant, int Id) Key => (Tenant, Id);
}

internal sealed record Reply(int Id, (int Tenant, int Id) Post, int? To = null);

/// <summary>The tables of an application's first version.</summary>
internal class OldBlog(bool isPartitioned = false)
{
    public TikvTable<Author, int> Authors { get; } = new("author", author => author.Id);

    public TikvTable<Post, (int Tenant, int Id)> Posts { get; } = new("post", post => post.Key, isPartitioned);
}

/// <summary>The second version, which adds indexes, a reference and a table.</summary>
internal sealed class Blog : OldBlog
{
    public Blog(bool isPartitioned = false, OnDelete onDelete = OnDelete.Cascade, bool isCovering = false)
        : base(isPartitioned)
    {
        BySlug = Posts.UniqueIndex("slug", post => post.Slug, isCovering);
        ByTag = Posts.MultiIndex("tag", post => post.Tags.Select(tag => ($"{tag}", post.Id)), isCovering);
        ByAuthor = Posts.Reference("author", Authors, post => post.Author, onDelete);
        ByPost = Replies.Reference("post", Posts, reply => reply.Post, OnDelete.Cascade);
        Replies.Reference("to", Replies, reply => reply.To, onDelete);
    }

    public TikvTable<Reply, int> Replies { get; } = new("reply", reply => reply.Id);

    public TikvUniqueIndex<Post, string?> BySlug { get; }

    public TikvIndex<Post> ByTag { get; }

    public TikvIndex<Post> ByAuthor { get; }

    public TikvIndex<Reply> ByPost { get; }
}
