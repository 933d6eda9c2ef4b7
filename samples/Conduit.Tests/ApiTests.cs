using System.Net;
using System.Net.Http.Json;
using System.Text.Json.Nodes;
using TiKvActors.Client;

public sealed class ApiTests(ClusterFixture fixture) : ConduitTest(fixture)
{
    [Fact]
    public async Task Lists_are_filtered_counted_and_newest_first()
    {
        var ada = await StartAsync("ada");
        var bob = await StartAsync("bob");
        var first = await PublishAsync(ada, "1", "figs");
        await PublishAsync(ada, "2");
        await PublishAsync(bob, "3", "figs");
        await bob.PostAsync($"{first}/favorite", null);
        await bob.PostAsync("/api/profiles/ada/follow", null);

        Assert.Equal("2 of 3", await ListAsync("?offset=1&limit=1"));
        Assert.Equal("3 1 of 2", await ListAsync("?tag=figs"));
        Assert.Equal("1 of 1", await ListAsync("?tag=figs&author=ada"));
        Assert.Equal("1 of 1", await ListAsync("?favorited=bob"));
        Assert.Equal("2 1 of 2", await ListAsync("/feed"));
        Assert.Equal(HttpStatusCode.Forbidden, (await bob.DeleteAsync(first)).StatusCode);

        async Task<string> ListAsync(string query)
        {
            var list = await bob.GetFromJsonAsync<JsonNode>($"/api/articles{query}");
            var titles = list!["articles"]!.AsArray().Select(article => article!["title"]);
            return $"{string.Join(' ', titles)} of {list["articlesCount"]}";
        }
    }

    [Fact]
    public async Task Code_of_the_welcome_mail_works_once()
    {
        var ada = await StartAsync("ada");
        var code = (await Db.Confirmations.ScanAsync(Transactions).SingleAsync()).Code;
        Assert.Equal(HttpStatusCode.NoContent, (await ada.PostAsync($"/api/confirmations/{code}", null)).StatusCode);
        Assert.Equal(HttpStatusCode.NotFound, (await ada.PostAsync($"/api/confirmations/{code}", null)).StatusCode);
        Assert.Equal("ada@x.org", (await Db.UserByName.GetAsync(Transactions, "ada"))!.ConfirmedEmail);
    }

    [Fact]
    public async Task Comment_enqueues_a_mail_in_the_sequence_of_the_author()
    {
        var ada = await StartAsync("ada");
        await Db.CommentMails.PauseAsync(Transactions);
        var article = await PublishAsync(ada, "1");
        await ada.PostAsJsonAsync($"{article}/comments", new { comment = new { body = "first" } });

        var mail = await Db.CommentMails.ScanAsync(Transactions, JobState.Waiting).SingleAsync();
        Assert.Equal("first", mail.GetValue().Comment);
        Assert.Equal($"{(await Db.UserByName.GetAsync(Transactions, "ada"))!.Id}", mail.Sequence);
    }

    [Fact]
    public async Task Expired_code_is_refused()
    {
        var ada = await StartAsync("ada");
        var confirmation = await Db.Confirmations.ScanAsync(Transactions).SingleAsync();
        var expired = confirmation with { Expires = DateTime.UtcNow.AddHours(-1) };
        await Transactions.RunAsync(transaction => Db.Confirmations.PutAsync(transaction, expired));
        var response = await ada.PostAsync($"/api/confirmations/{expired.Code}", null);
        Assert.Equal(HttpStatusCode.NotFound, response.StatusCode);
    }

    [Theory]
    [InlineData("pw", HttpStatusCode.OK)]
    [InlineData("guess", HttpStatusCode.Unauthorized)]
    public async Task Login_needs_the_password(string password, HttpStatusCode expected)
    {
        var http = await StartAsync("ada");
        var login = await http.PostAsJsonAsync(
            "/api/users/login",
            new { user = new { email = "ADA@x.org", password } }
        );
        Assert.Equal(expected, login.StatusCode);
    }
}
