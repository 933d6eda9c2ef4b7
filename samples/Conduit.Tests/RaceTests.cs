using System.Net;
using System.Net.Http.Json;
using TiKvActors.Client;

/// <summary>Sends concurrent requests to two instances.</summary>
public sealed class RaceTests(ClusterFixture fixture) : ConduitTest(fixture)
{
    [Fact]
    public async Task Name_goes_to_one_user()
    {
        HttpClient[] instances = [await StartAsync("ada"), await StartAsync("bob")];
        var responses = await Task.WhenAll(Enumerable.Range(0, 8).Select(i => RegisterAsync(instances[i % 2], "eve")));
        Assert.Equal(7, responses.Count(response => response.StatusCode == HttpStatusCode.UnprocessableEntity));
        Assert.Equal(3, await Db.Users.CountAsync(Transactions));
    }

    [Fact]
    public async Task Deleted_article_leaves_no_favorite_or_comment()
    {
        var ada = await StartAsync("ada");
        var bob = await StartAsync("bob");
        for (var race = 0; race < 40; race++)
        {
            var article = await PublishAsync(ada, "Figs");
            var responses = await Task.WhenAll(
                bob.PostAsync($"{article}/favorite", null),
                bob.PostAsJsonAsync($"{article}/comments", new { comment = new { body = "Ripe" } }),
                ada.DeleteAsync(article)
            );
            Assert.All(responses, r => Assert.True(r.IsSuccessStatusCode || r.StatusCode == HttpStatusCode.NotFound));
        }

        Assert.Equal(0, await Db.Favorites.CountAsync(Transactions));
        Assert.Equal(0, await Db.Comments.CountAsync(Transactions));
    }

    [Fact]
    public async Task Index_is_right_although_an_old_instance_writes_when_its_build_begins()
    {
        var old = await StartAsync("ada");
        var article = await PublishAsync(old, "Figs");
        await StartAsync("bob");
        var byTitle = new TikvTable<Article, Guid>("article", a => a.Id).Index("title", a => a.Title);

        var build = byTitle.BuildAsync(Transactions);
        HttpResponseMessage? last = null;
        while (!build.IsCompleted && last?.IsSuccessStatusCode != false)
        {
            await old.PutAsJsonAsync(article, new { article = new { title = "Pears" } });
            last = await PostAsync(old, "Figs");
            article = $"{last.Headers.Location}";
        }

        await build;
        Assert.Contains("declare the index title", await last!.Content.ReadAsStringAsync());
        var report = await byTitle.VerifyAsync(Transactions);
        Assert.Equal((0, 0), (report.MissingEntries, report.StaleEntries));
        Assert.Equal(await Db.Articles.CountAsync(Transactions), await byTitle.CountAsync(Transactions));
    }
}
