using System.Net;
using System.Text;
using System.Text.Json;

namespace TiKvActors.Hosting.Tests.Pages;

/// <summary>
/// Sends the requests of <c>pd-ctl keyspace</c>. tests/Conformance/node/pd.js has the other pages, in API mode v1.
/// </summary>
[Trait("Tier", "Full")]
[Collection<SharedPlayground>]
public sealed class KeyspacePageTests(SharedPlayground playground) : IDisposable
{
    private readonly HttpClient _http = new();

    public void Dispose() => _http.Dispose();

    [Fact]
    public async Task Keyspace_is_created_shown_listed_and_disabled()
    {
        _http.BaseAddress = new Uri($"http://{playground.Endpoint}/pd/api/");
        var refusal = await SendAsync(
            HttpMethod.Post,
            "v2/keyspaces",
            """{"name":"pdctl","config":{"a":"b"}}""",
            HttpStatusCode.BadRequest
        );
        Assert.Equal("this endpoint does not support config", refusal.GetString());
        await SendAsync(HttpMethod.Get, "v2/keyspaces/pdctl", null, HttpStatusCode.NotFound);

        var created = await SendAsync(HttpMethod.Post, "v2/keyspaces", """{"name":"pdctl","config":{}}""");
        var id = created.GetProperty("id").GetUInt32();
        Assert.Equal("ENABLED", created.GetProperty("state").GetString());
        foreach (var path in new[] { "v2/keyspaces/pdctl?force_refresh_group_id=true", $"v2/keyspaces/id/{id}" })
            Assert.Equal(created.ToString(), (await SendAsync(HttpMethod.Get, path)).ToString());
        Assert.NotEmpty(
            (await SendAsync(HttpMethod.Get, $"v1/regions/keyspace/id/{id}")).GetProperty("regions").EnumerateArray()
        );

        var first = await SendAsync(HttpMethod.Get, "v2/keyspaces?limit=1");
        Assert.Equal(("DEFAULT", "1"), (Names(first).Single(), first.GetProperty("next_page_token").GetString()));
        var last = await SendAsync(HttpMethod.Get, $"v2/keyspaces?page_token={id}");
        Assert.Equal(("pdctl", ""), (Names(last).Single(), last.GetProperty("next_page_token").GetString()));

        var disabled = await SendAsync(HttpMethod.Put, "v2/keyspaces/pdctl/state", """{"state":"disabled"}""");
        Assert.Equal("DISABLED", disabled.GetProperty("state").GetString());

        static IEnumerable<string?> Names(JsonElement page) =>
            page.GetProperty("keyspaces").EnumerateArray().Select(k => k.GetProperty("name").GetString());
    }

    private async Task<JsonElement> SendAsync(
        HttpMethod method,
        string path,
        string? body = null,
        HttpStatusCode status = HttpStatusCode.OK
    )
    {
        // Like pd-ctl, this sends no content type.
        using var request = new HttpRequestMessage(method, path);
        request.Content = body is null ? null : new ByteArrayContent(Encoding.UTF8.GetBytes(body));
        using var response = await _http.SendAsync(request);
        var text = await response.Content.ReadAsStringAsync();
        Assert.True(response.StatusCode == status, $"{method} {path}: {response.StatusCode} {text}");
        return JsonElement.Parse(text);
    }
}
