using System.Text.Json.Nodes;

namespace TiKvActors.Repository.Tests.Conduit;

/// <summary>What Conduit has confirmed about an article.</summary>
internal sealed class ExpectedArticle(Release creator)
{
    public Release Creator { get; } = creator;

    public string Slug { get; set; } = "";

    public string Description { get; set; } = "";

    public List<string> Comments { get; } = [];
}

/// <summary>
/// A user who publishes, edits and deletes articles, and checks each response. Nobody else changes these articles, so
/// each request has exactly one correct response.
/// </summary>
internal sealed class Author(LoadBalancer balancer, string name)
{
    private const int PageSize = 100;

    private int _texts;
    private int _rounds;

    public string? Token { get; private set; }

    /// <summary>The articles, the oldest first. Each has the author's name as a tag, and one favorite.</summary>
    public List<ExpectedArticle> Articles { get; } = [];

    public int Rounds => Volatile.Read(ref _rounds);

    public async Task RegisterAsync()
    {
        var user = new
        {
            username = name,
            email = $"{name}@x.org",
            password = "secret",
        };
        var response = await SendAsync(HttpMethod.Post, "users", new { user });
        Token = (string?)response.Json["user"]!["token"];
    }

    /// <summary>Adds more articles than it deletes, so that later releases find those of all earlier ones.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            await PublishAsync();
            await PublishAsync();
            await EditAsync(PickArticle());
            await ReadAsync(PickArticle());
            await CheckPageAsync("author", offset: 0, limit: 3);
            await DeleteAsync(PickArticle());
            Interlocked.Increment(ref _rounds);
            await Task.Delay(LoadBalancer.ThinkTime, CancellationToken.None);
        }
    }

    /// <summary>Reads all articles through each index.</summary>
    public async Task CheckAllAsync()
    {
        foreach (var article in Articles)
            await ReadAsync(article);
        foreach (var filter in (string[])["author", "tag", "favorited"])
        {
            for (var offset = 0; offset < Articles.Count; offset += PageSize)
                await CheckPageAsync(filter, offset, PageSize);
        }
    }

    private static void Check(ExpectedArticle expected, JsonNode? actual)
    {
        Assert.Equal(expected.Slug, (string?)actual!["slug"]);
        Assert.Equal(expected.Description, (string?)actual["description"]);
        Assert.Equal(1, (int?)actual["favoritesCount"]);
    }

    private async Task PublishAsync()
    {
        var fields = new
        {
            title = NextText(),
            description = NextText(),
            body = "Figs",
            tagList = new[] { name },
        };
        var created = await SendAsync(HttpMethod.Post, "articles", new { article = fields });
        var article = new ExpectedArticle(created.Release)
        {
            Slug = (string)created.Json["article"]!["slug"]!,
            Description = fields.description,
        };
        Articles.Add(article);

        var liked = await SendAsync(HttpMethod.Post, $"articles/{article.Slug}/favorite");
        Check(article, liked.Json["article"]);
        var comment = new { body = NextText() };
        if (await SendToCommentsAsync(HttpMethod.Post, article, new { comment }) is not null)
            article.Comments.Add(comment.body);
    }

    /// <summary>Changes either the description, or the title and thereby the slug. The other one must stay.</summary>
    private async Task EditAsync(ExpectedArticle article)
    {
        var changesTitle = Rounds % 2 == 0;
        var text = NextText();
        object fields = changesTitle ? new { title = text } : new { description = text };
        var edited = await SendAsync(HttpMethod.Put, $"articles/{article.Slug}", new { article = fields });
        if (changesTitle)
            article.Slug = text + article.Slug[article.Slug.LastIndexOf('-')..];
        else
            article.Description = text;
        Check(article, edited.Json["article"]);
    }

    private async Task ReadAsync(ExpectedArticle article)
    {
        var read = await SendAsync(HttpMethod.Get, $"articles/{article.Slug}");
        Check(article, read.Json["article"]);
        if (await SendToCommentsAsync(HttpMethod.Get, article) is { } listed)
            Assert.Equal(article.Comments, listed.Json["comments"]!.AsArray().Select(c => (string)c!["body"]!));
    }

    private async Task DeleteAsync(ExpectedArticle article)
    {
        await SendAsync(HttpMethod.Delete, $"articles/{article.Slug}");
        Articles.Remove(article);
    }

    private async Task CheckPageAsync(string filter, int offset, int limit)
    {
        var page = await SendAsync(HttpMethod.Get, $"articles?{filter}={name}&offset={offset}&limit={limit}");
        var expected = Enumerable.Reverse(Articles).Skip(offset).Take(limit).ToList();
        var actual = page.Json["articles"]!.AsArray();
        Assert.Equal(Articles.Count, (int?)page.Json["articlesCount"]);
        Assert.Equal(expected.Count, actual.Count);
        foreach (var (article, json) in expected.Zip(actual))
            Check(article, json);
    }

    private ExpectedArticle PickArticle() => Articles[Random.Shared.Next(Articles.Count)];

    private string NextText() => $"{name}{Interlocked.Increment(ref _texts)}";

    private async Task<Response> SendAsync(HttpMethod method, string path, object? body = null) =>
        (await balancer.SendAsync(new Request(method, path, body, Token)))!;

    /// <returns>Null once no instance has comments.</returns>
    private Task<Response?> SendToCommentsAsync(HttpMethod method, ExpectedArticle article, object? body = null) =>
        balancer.SendAsync(
            new Request(method, $"articles/{article.Slug}/comments", body, Token),
            removedIn: Release.CommentsUnused
        );
}
