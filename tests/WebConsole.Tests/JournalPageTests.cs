using System.Net;
using System.Text.RegularExpressions;
using Deque.AxeCore.Playwright;
using static Microsoft.Playwright.Assertions;

namespace TiKvActors.WebConsole.Tests;

[Collection<SharedPlayground>]
public sealed class JournalPageTests(SharedPlayground cluster) : IDisposable
{
    private readonly HttpClient _http = new() { BaseAddress = new Uri(cluster.Management) };

    public void Dispose() => _http.Dispose();

    [Fact]
    public async Task Pages_lead_from_the_list_through_all_events_of_a_journal_without_a_prefix()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var rows = new JournalRows(client.Transactions, keyPrefix: "");
        await rows.AppendAsync("<b>&\n", 0, Enumerable.Repeat(JournalRows.Json("<b>Zoë\u202E"), 60));
        await rows.AppendAsync("<b>&\n", 60, [new byte[5 << 20]]);
        await rows.AppendAsync("<b>&\n", 61, [new byte[5 << 20]]);

        var list = await _http.GetStringAsync($"/journal?keyspace={keyspace}&prefix=");
        var pages = new List<string>();
        for (var url = LinkOf(list, @"&lt;b&gt;&amp;\\x0A"); url.Length > 0; url = LinkOf(pages[^1], "Older"))
            pages.Add(await _http.GetStringAsync(url));
        var json = await _http.GetStringAsync(LinkOf(pages[1], "60"));
        var binary = await _http.GetStringAsync(LinkOf(pages[0], "62"));

        Assert.Equal([2, 50, 10], pages.Select(page => Regex.Count(page, "href=\"entry")));
        Assert.Contains("""{"Text":"<b>Zoë\u202E"}""", WebUtility.HtmlDecode(pages[1]));
        Assert.Matches("(?s)Shop.Added.*first-writer.*\n  \"Text\": \"<b>Zoë", WebUtility.HtmlDecode(json));
        Assert.Matches(@"(?s)5 MiB.*\\x00\\x00.*The content is cut", binary);
        Assert.DoesNotContain("<b>", list + pages[1] + json);
    }

    [Fact]
    public async Task Snapshot_that_is_cut_inside_a_string_is_still_shown_as_json()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var text = string.Concat(Enumerable.Repeat("} \\\"€", 200_000));
        await new JournalRows(client.Transactions).SaveSnapshotAsync("cart", 7, JournalRows.Json(text));

        var entity = await _http.GetStringAsync($"/entity?keyspace={keyspace}&id=cart");
        var snapshot = WebUtility.HtmlDecode(await _http.GetStringAsync(LinkOf(entity, "7")));

        Assert.Contains($"\n  \"Text\": \"{text[..1000]}", snapshot);
        Assert.Contains("tkv journal snapshot", snapshot);
        Assert.InRange(snapshot.Length, 0, 300_000);
        using var absent = await _http.GetAsync($"/entry?keyspace={keyspace}&id=cart&kind=snapshot&number=8");
        Assert.Equal(HttpStatusCode.NotFound, absent.StatusCode);
    }

    [Fact, NeedsProgram(Browser.Program)]
    [Trait("Tier", "Full")]
    public async Task User_finds_an_event_and_a_stopped_projection_on_accessible_pages()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var rows = new JournalRows(client.Transactions);
        await rows.AppendAsync("cart-ada", 0, JournalRows.Json("fig"), [0x08, 0x96, 0x01], JournalRows.Json("plum"));
        await rows.SaveSnapshotAsync("order-1", 1, JournalRows.Json("paid"));
        await rows.PutProjectionAsync("totals", new(Error: "<b>no figs", Source: new(JournalRows.Tag, "akka/")));
        await rows.PutProjectionAsync("old", new(Offset: 1));
        await using var browser = await Browser.OpenAsync($"{cluster.Management}/journal?keyspace={keyspace}");
        var page = browser.Page;

        await Expect(browser.Rows("Entities")).ToHaveCountAsync(2);
        await CheckAsync();
        await page.GetByLabel("Persistence id").FillAsync("ada");
        await page.Keyboard.PressAsync("Enter");
        await Expect(browser.Rows("Entities")).ToHaveCountAsync(1);
        await browser.Link("cart-ada").ClickAsync();
        await page.GetByLabel("Up to sequence number").FillAsync("2");
        await page.Keyboard.PressAsync("Enter");
        await Expect(browser.Rows("Events")).ToHaveCountAsync(2);
        await CheckAsync();
        await browser.Link("1").ClickAsync();
        await Expect(page.Locator("#content")).ToContainTextAsync("\"Text\": \"fig\"");
        await CheckAsync();
        await page.GotoAsync($"/projections?keyspace={keyspace}");
        await Expect(browser.Rows("Progress").First).ToContainTextAsync("The lag is unknown");
        await Expect(browser.Rows("Progress").Last).ToContainTextAsync(new Regex(@"Stopped\s*orders\s*3[\s\S]*<b>no"));
        await CheckAsync();

        async Task CheckAsync()
        {
            Assert.Empty((await page.RunAxe()).Violations.Select(found => $"{found.Help}: {found.Nodes[0].Html}"));
            await page.SetViewportSizeAsync(390, 900);
            Assert.InRange(await page.EvaluateAsync<int>("document.documentElement.scrollWidth"), 0, 390);
        }
    }

    private static string LinkOf(string page, string text) =>
        WebUtility.HtmlDecode(Regex.Match(page, $"href=\"([^\"]*)\"[^>]*>{text}<").Groups[1].Value);
}
