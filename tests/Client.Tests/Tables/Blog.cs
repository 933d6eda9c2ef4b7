namespace TiKvActors.Client.Tests.Tables;

internal sealed record Author(int Id);

internal sealed record Post(int Id, string? Slug = null, string Tags = "", int? Author = null, int Tenant = 0);

internal sealed record Reply(int Id, TupleKey Post, int? To = null);

/// <summary>The tables of an application's first version.</summary>
internal class OldBlog(bool isPartitioned = false)
{
    public TikvTable<Author> Authors { get; } = new("author", author => new(author.Id));

    public TikvTable<Post> Posts { get; } =
        new("post", post => new(post.Id), isPartitioned ? post => post.Tenant : null);
}

/// <summary>The second version, which adds indexes, a reference and a table.</summary>
internal sealed class Blog : OldBlog
{
    public Blog(bool isPartitioned = false, OnDelete onDelete = OnDelete.Cascade)
        : base(isPartitioned)
    {
        BySlug = Posts.UniqueIndex("slug", post => new(post.Slug));
        ByTag = Posts.Index("tag", post => post.Tags.Select(tag => new TupleKey($"{tag}", post.Id)));
        ByAuthor = Posts.Reference("author", Authors, post => new(post.Author), onDelete);
        Replies.Reference("post", Posts, reply => reply.Post, OnDelete.Cascade);
        Replies.Reference("to", Replies, reply => new(reply.To), onDelete);
    }

    public TikvTable<Reply> Replies { get; } = new("reply", reply => new(reply.Id));

    public TikvUniqueIndex<Post> BySlug { get; }

    public TikvIndex<Post> ByTag { get; }

    public TikvIndex<Post> ByAuthor { get; }
}
