using System.Net;
using System.Text.RegularExpressions;
using TiKvActors.Client;
using TiKvActors.Client.Queues;

namespace TiKvActors.WebConsole.Tests;

[Collection<SharedPlayground>]
public sealed class TablePageTests(SharedPlayground cluster) : IDisposable
{
    private readonly HttpClient _http = new() { BaseAddress = new Uri(cluster.Management) };

    public void Dispose() => _http.Dispose();

    [Fact]
    public async Task Pages_lead_from_the_list_through_the_records_of_all_partitions()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var lines = new TikvTable<Line, (int, int)>("line", line => (line.Tenant, line.Id), isPartitioned: true);
        // More entries than one page may read.
        lines.MultiIndex("tag", line => Enumerable.Range(0, line.Id == 0 ? 10_500 : 1));
        var ids = Enumerable.Range(0, 120).ToList();
        await client.Transactions.RunAsync(t =>
            lines.BatchPutAsync(t, [.. ids.Select(id => new Line(id / 7, id, ""))])
        );

        var list = await _http.GetStringAsync($"/tables?keyspace={keyspace}");
        Assert.Contains("tag (ready)", list);
        Assert.Contains(">120<", list);
        var pages = new List<List<string[]>>();
        for (var url = LinkOf(list, "line"); url.Length > 0; )
        {
            var page = await _http.GetStringAsync(url);
            pages.Add(RowsOf(page));
            url = LinkOf(page, "Next");
        }

        Assert.Equal([50, 50, 20], pages.Select(rows => rows.Count));
        Assert.Equal(ids.Select(id => $"{id}"), pages.SelectMany(rows => rows, (_, cells) => cells[1]));
        using var outside = await _http.GetAsync($"/table?keyspace={keyspace}&name=line&from=z");
        Assert.Equal(HttpStatusCode.BadRequest, outside.StatusCode);
    }

    [Fact]
    public async Task Page_shows_older_forms_and_other_values_without_losing_a_member()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var lines = new TikvTable<Line, int>("line", line => line.Id);
        lines.Migration(1).Rename("note", "text");
        await lines.MigrateAsync(client.Transactions);
        await client.Transactions.RunAsync(async transaction =>
        {
            await lines.PutAsync(transaction, new Line(0, 1, "<b>Zoë</b>"));
            await transaction.PutAsync(new TupleKey("table:line", "record", 2), """{"id":2,"note":[null]}""");
            await transaction.PutAsync(new TupleKey("table:line", "record", 3), new byte[] { 0xFF });
        });

        var page = await _http.GetStringAsync($"/table?keyspace={keyspace}&name=line");

        Assert.Equal(
            [
                ["0", "1", "\"<b>Zoë</b>\"", ""],
                ["", "2", "", "\"note\":[null]"],
                ["", "", "", @"\xFF"],
            ],
            RowsOf(page)
        );
        Assert.Equal(2, Regex.Count(page, "older form"));
        Assert.DoesNotContain("<b>", page);
    }

    [Fact]
    public async Task Search_finds_a_record_by_its_key_and_by_each_unique_index()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var lines = new TikvTable<Line, (int, int)>("line", line => (line.Tenant, line.Id), isPartitioned: true);
        lines.UniqueIndex("text", line => line.Text, isCovering: true);
        lines.UniqueIndex("typed", line => (Descending.Of(new DateTime(2020, 1, line.Id)), line.Id + 0.5m));
        await client.Transactions.RunAsync(t => lines.BatchPutAsync(t, [new(1, 2, "a, \"b\""), new(1, 3, "")]));
        var table = $"/table?keyspace={keyspace}&name=line";

        Assert.Equal(["2"], await FindAsync("index=&part1=1&part2=2"));
        Assert.Equal(["2"], await FindAsync("index=text&part1=1&part2=a,+%22b%22"));
        Assert.Equal(["3"], await FindAsync("index=text&part1=1&part2="));
        Assert.Equal(["3"], await FindAsync("index=typed&part1=1&part2=2020-01-03T02:00%2B02:00&part3=3.50"));
        Assert.Empty(await FindAsync("index=text&part1=2&part2="));
        Assert.Equal(3, Regex.Count(await _http.GetStringAsync(table), ">Find<"));
        foreach (var malformed in new[] { "part1=1", "part1=1&part2=x", "index=typed&part1=1&part2=soon&part3=1" })
        {
            using var response = await _http.GetAsync($"{table}&{malformed}");
            Assert.Equal(HttpStatusCode.BadRequest, response.StatusCode);
        }

        async Task<IEnumerable<string>> FindAsync(string query) =>
            RowsOf(await _http.GetStringAsync($"{table}&{query}")).Select(cells => cells[1]);
    }

    [Fact]
    public async Task Entries_are_decoded_and_lead_to_their_formatted_records()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var lines = new TikvTable<Line, (int, int)>("line", line => (line.Tenant, line.Id), isPartitioned: true);
        lines.MultiIndex("day", line =>
            Enumerable.Repeat((Descending.Of(new DateTime(2020, 1, 2)), 1.5m), line.Id == 0 ? 1 : 0)
        );
        Line[] others = [.. Enumerable.Range(1, 300).Select(id => new Line(1, id, ""))];
        await client.Transactions.RunAsync(t =>
            lines.BatchPutAsync(t, [new(1, 0, ""), .. others, new(2, 0, "<b>Zoë 😀 \"{,\" \\u0041 \u202E")])
        );

        var table = await _http.GetStringAsync($"/table?keyspace={keyspace}&name=line");
        var entries = await _http.GetStringAsync(LinkOf(table, "Entries of day"));
        var entry = await _http.GetStringAsync(LinkOf(entries, "Open"));
        var record = await _http.GetStringAsync(LinkOf(entries, @"\(2, 0\)"));

        Assert.Contains("(2, 2020-01-02T00:00:00Z, 1.5)", entries);
        Assert.Contains("(1, 2020-01-02T00:00:00Z, 1.5)", entry);
        Assert.Equal(LinkOf(entries, @"\(1, 0\)"), LinkOf(entry, @"\(1, 0\)"));
        Assert.DoesNotContain("<b>", record);
        Assert.Contains(
            """
            {
              "tenant": 2,
              "id": 0,
              "text": "<b>Zoë 😀 \"{,\" \\u0041 \u202E"
            }
            """,
            WebUtility.HtmlDecode(record)
        );
    }

    [Fact]
    public async Task Pages_of_a_queue_reach_every_dead_letter()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var queue = new TikvQueue<Line>("mail");
        var transactions = client.Transactions;
        var text = $"{new string('x', 100_000)}fig";
        JobEvent[] failure =
        [
            new JobEvent.Start(1, default),
            new JobEvent.Fail(1, "<b>refused</b>\n   at Send()", DateTimeOffset.UnixEpoch.AddDays(1), IsLast: true),
        ];
        await transactions.RunAsync(async transaction =>
        {
            foreach (var id in Enumerable.Range(10, 25))
            {
                await queue.EnqueueAsync(transaction, new Line(0, id, id == 10 ? text : ""), new() { Id = $"{id}" });
                foreach (var happening in failure)
                    await queue.Store.ApplyAsync(transaction, $"{id}", happening, default);
            }

            await new TikvTable<Line, int>("queue:other", line => line.Id).PutAsync(transaction, new Line(0, 1, ""));
        });

        var list = await _http.GetStringAsync($"/queues?keyspace={keyspace}");
        var first = await _http.GetStringAsync(LinkOf(list, "mail"));
        var second = await _http.GetStringAsync(LinkOf(first, "Next"));
        var job = await _http.GetStringAsync(LinkOf(first, "10"));

        Assert.Matches("(?s)Needs attention.*>25<.*has the key", list);
        Assert.Matches("(?s)>34<.*1970-01-02 00:00:00.*&lt;b&gt;refused&lt;/b&gt;<", first);
        Assert.Contains(">11</a>", second);
        Assert.Contains(text, job);
        Assert.Contains("at Send()", job);
        Assert.Contains("tikv.management.data = write", first);
        using var refused = await _http.PostAsync($"/actions/discard-jobs?keyspace={keyspace}&name=mail", null);
        Assert.Equal(HttpStatusCode.Forbidden, refused.StatusCode);
    }

    private static string LinkOf(string page, string text) =>
        WebUtility.HtmlDecode(Regex.Match(page, $"href=\"([^\"]*)\"[^>]*>{text}<").Groups[1].Value);

    private static List<string[]> RowsOf(string page) =>
        [
            .. Regex
                .Matches(page, "\"member\">([^<]*)<")
                .Select(cell => WebUtility.HtmlDecode(cell.Groups[1].Value))
                .Chunk(4),
        ];

    private sealed record Line(int Tenant, int Id, string Text);
}
