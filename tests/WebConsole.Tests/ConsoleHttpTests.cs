using System.Net;
using TiKvActors.Client;

namespace TiKvActors.WebConsole.Tests;

/// <summary>The console's HTTP calls, as a script or another web site would make them.</summary>
[Collection<SharedPlayground>]
public sealed class ConsoleHttpTests(SharedPlayground cluster) : IDisposable
{
    private readonly HttpClient _http = new() { BaseAddress = new Uri(cluster.Management) };

    public void Dispose() => _http.Dispose();

    [Theory]
    [InlineData("/", "Requests per second")]
    [InlineData("/cluster", "PD singleton")]
    [InlineData("/stores", "balance-leader")]
    [InlineData("/regions?order=by-size", "DEFAULT")]
    [InlineData("/heat?metric=stored-bytes", "Hottest ranges")]
    [InlineData("/transactions", "Old versions are kept for")]
    [InlineData("/access", "Every client that can connect")]
    [InlineData("/backups", "Unfinished imports")]
    [InlineData("/data?kind=transactional", "Read-only")]
    [InlineData("/queues", "There are no queues here")]
    [InlineData("/journal?prefix=absent/", "There are no entities under the key prefix")]
    [InlineData("/projections", "There are no projections here")]
    [InlineData("/tables", "There are no tables here")]
    [InlineData("/key?key=absent&kind=transactional", "The key has no value")]
    [InlineData("/events?kind=membership", "joined the cluster")]
    [InlineData("/settings", "tikv.pd.replica-schedule-limit")]
    [InlineData("/assets/echarts.js", "echarts")]
    [InlineData("/assets/bootstrap.css", "Bootstrap")]
    public async Task Page_shows_the_cluster(string url, string expected) =>
        Assert.Contains(expected, await _http.GetStringAsync(url));

    [Fact]
    public async Task Bad_input_gets_its_reason_and_changes_nothing()
    {
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoint);
        var store = (await client.Admin.Stores.ListAsync())[0].Id;
        var region = (await client.Admin.Regions.GetByKeyAsync("k"))!.Region.Id;
        var before = await StateAsync(client);
        (string Request, int Status, string Reason)[] calls =
        [
            ("GET /nowhere", 404, "no page /nowhere"),
            ("GET /assets/", 404, "no asset"),
            ("GET /assets/nothing.js", 404, "no asset"),
            ("POST /stores", 405, "Use GET"),
            ("GET /cluster/members/x", 405, "takes only DELETE, PUT"),
            ("POST /config", 405, "takes only GET"),
            ("GET /config?x=1", 400, "x is unknown"),
            ("GET /safe-to-stop?node=x", 400, "node is unknown"),
            ("GET /cluster/members?x", 400, "x is unknown"),
            ("DELETE /cluster/members/127.0.0.1:1?dry-run=true", 400, "dry-run is unknown"),
            ("DELETE /cluster/members/127.0.0.1:1?operation=down", 400, "operation is unknown"),
            ("PUT /cluster/members/127.0.0.1:1?operation=down&dry-run=true", 400, "takes only operation"),
            ("PUT /cluster/members/127.0.0.1:1?operation=down&operation=leave", 400, "leave or down"),
            ("PUT /cluster/members/127.0.0.1:1?operation=down", 404, "not a member"),
            ("GET /regions?store=99999999", 404, "no store"),
            ("GET /?minutes=61", 400, "from 1 to 60"),
            ("GET /?minutes=1&minutes=2", 400, "given twice"),
            ("GET /cluster?x=1", 400, "x is unknown"),
            ("GET /stores?x=1", 400, "x is unknown"),
            ("GET /regions?store=-1", 400, "whole number"),
            ("GET /regions?problem=7", 400, "one of no-problem"),
            ("GET /regions?start=0", 400, "hex digits"),
            ("GET /regions?start=02&end=01", 400, "after start"),
            ("GET /regions?key=k&keyspace=absent", 404, "no keyspace absent"),
            ("GET /region", 400, "id is missing"),
            ("GET /region?id=99999999", 404, "no region"),
            ("GET /heat?from=9&to=9", 400, "parameter to"),
            ("GET /heat?to=18446744073709551615", 400, "parameter to"),
            ("GET /transactions?locks=some", 400, "one of all"),
            ("GET /data?prefix=%5Cq", 400, "malformed escape"),
            ("GET /data?prefix=a&from=b", 400, "begin with the prefix"),
            ("GET /data?kind=unknown", 400, "no unknown keys"),
            ("GET /journal?keyspace=absent", 404, "no keyspace absent"),
            ("GET /journal?after=x", 400, "continuation token"),
            ("GET /journal?id=%5Cq", 400, "malformed escape"),
            ("GET /entity", 400, "id is missing"),
            ("GET /entity?id=absent", 404, "has no events or snapshots"),
            ("GET /entry?id=absent&number=-1", 400, "whole number"),
            ("GET /tables?keyspace=absent", 404, "no keyspace absent"),
            ("GET /table", 400, "name is missing"),
            ("GET /table?name=absent", 404, "no table absent"),
            ("GET /key", 400, "key is missing"),
            ("GET /events?kind=x", 400, "one of other"),
            ("GET /settings?show=1", 400, "one of changed"),
            ("POST /actions/explode", 404, "no action"),
            ($"DELETE /actions/remove-store?store={store}", 405, "GET or POST"),
            ("POST /actions/remove-store", 400, "store is missing"),
            ($"POST /actions/remove-store?store={store}&force=1", 400, "force is unknown"),
            ($"GET /actions/remove-store?store={store}", 409, $"Store {store} cannot be removed"),
            ("GET /actions/limit?keyspace=absent&requests=1", 409, "There is no keyspace named absent"),
            ("POST /actions/drain-store?store=99999999", 404, "no store"),
            ($"POST /actions/undrain-store?store={store}", 409, "is not drained"),
            ($"POST /actions/cancel-removal?store={store}", 409, "is not being removed"),
            ($"GET /key?key={string.Concat(Enumerable.Repeat("%5CxFF", 8193))}", 400, "8192"),
            ("POST /actions/cancel-removal?store=x", 400, "whole number"),
            ($"POST /actions/transfer-leader?store={store}&region=99999999", 404, "no region"),
            ($"POST /actions/split?region={region}", 400, "key is missing"),
            ($"POST /actions/split?region={region}&key=k&kind=transactional", 400, "only at a key between"),
            ("POST /actions/pause-scheduler?scheduler=balance-leader&minutes=0", 400, "minutes must be"),
            ("POST /actions/resume-scheduler?scheduler=absent", 404, "No scheduler absent"),
            ("POST /actions/resume-scheduler?scheduler=balance-leader", 409, "is not paused"),
            ("POST /actions/leave?node=127.0.0.1:1", 404, "no member"),
            ("POST /actions/down", 400, "node is missing"),
            ("POST /actions/put-key?key=from-console&value=v", 403, "tikv.management.data = write"),
            ("POST /actions/delete-key?key=k", 403, "read-only"),
        ];
        foreach (var (request, status, reason) in calls)
        {
            var reply = await SendAsync(request);
            Assert.True(
                reply.Status == status && reply.Text.Contains(reason, StringComparison.Ordinal),
                $"{request}: {reply}"
            );
        }

        // Asking for the confirmation is no change either.
        Assert.Contains("safe-to-stop", (await SendAsync($"GET /actions/drain-store?store={store}")).Text);
        Assert.Equal(before, await StateAsync(client));
    }

    [Theory]
    [InlineData("/alive?from=balancer")]
    [InlineData("/ready?from=balancer")]
    [InlineData("/safe-to-stop")]
    public async Task Probe_answers_HEAD(string url) => Assert.True(await SendAsync($"HEAD {url}") is (200 or 503, ""));

    [Theory]
    [InlineData("Host", "attacker.example", "allowed-hosts")]
    [InlineData("Host", "xn--0", "allowed-hosts")]
    [InlineData("Origin", "http://attacker.example", "other web sites")]
    [InlineData("Origin", "http://127.0.0.1:1", "other web sites")]
    [InlineData("Origin", "null", "other web sites")]
    [InlineData("Sec-Fetch-Site", "cross-site", "other web sites")]
    public async Task Another_site_can_neither_read_nor_act(string header, string value, string reason)
    {
        string[] requests =
        [
            "GET /data",
            "GET /config",
            "POST /actions/pause-scheduler?scheduler=balance-leader",
            "DELETE /cluster/members/127.0.0.1:1",
            $"GET http://{cluster.Endpoint}/pd/api/v1/regions",
            $"GET http://127.0.0.1:{20180 + cluster.PortOffset}/config",
        ];
        foreach (var request in requests)
        {
            var (status, text) = await SendAsync(request, (header, value));
            Assert.Equal(403, status);
            Assert.Contains(reason, text);
        }

        Assert.Equal(200, (await SendAsync("GET /alive", (header, value))).Status);
    }

    [Fact]
    public async Task Keys_and_values_are_never_markup()
    {
        const string Markup = "<img src=x onerror=alert(1)>\"'";
        const string Value = "<img src=x id=value>";
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoint);
        await client.Raw.PutAsync(Markup, Value);
        var key = Uri.EscapeDataString(Markup);
        _http.DefaultRequestHeaders.Accept.ParseAdd("text/html");
        foreach (
            var url in new[]
            {
                $"/data?prefix={key}",
                $"/key?key={key}",
                $"/regions?key={key}",
                $"/data?keyspace={key}",
            }
        )
        {
            using var response = await _http.GetAsync(url);
            var page = await response.Content.ReadAsStringAsync();
            Assert.Contains(Markup, WebUtility.HtmlDecode(page));
            Assert.DoesNotContain("<img src=x", page);
            if (
                url.StartsWith("/data?prefix", StringComparison.Ordinal)
                || url.StartsWith("/key", StringComparison.Ordinal)
            )
                Assert.Contains(Value, WebUtility.HtmlDecode(page));
            Assert.StartsWith("default-src 'self'", response.Headers.GetValues("Content-Security-Policy").Single());
        }

        await client.Raw.DeleteAsync(Markup);
    }

    [Fact]
    public async Task Key_of_spaces_is_visible_in_a_keyspace_that_is_chosen_by_its_id()
    {
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoint);
        await client.Raw.PutAsync("  ", "blank");
        Assert.Contains(@"\x20\x20", await _http.GetStringAsync("/data?keyspace=0"));
        await client.Raw.DeleteAsync("  ");
    }

    [Fact]
    public async Task Data_page_shows_the_other_kind_of_keys_or_links_to_it()
    {
        await cluster.RunAsync(0, "txn", "put", "only-txn", "its-value");
        await cluster.RunAsync(0, "raw", "put", "only-raw", "v");
        Assert.Contains("its-value", await _http.GetStringAsync("/data?prefix=only-txn"));
        Assert.Contains("Show the transactional keys", await _http.GetStringAsync("/data?prefix=only-txn&kind=raw"));
        Assert.Contains("Show the raw keys", await _http.GetStringAsync("/data?prefix=only-raw&kind=transactional"));
        Assert.Contains("no raw keys that match.", await _http.GetStringAsync("/data?prefix=only-none"));
    }

    [Fact]
    public async Task Keys_without_a_keyspace_are_linked_and_shown()
    {
        await cluster.RunAsync(0, "txn", "put", "myjfs/a", "its-value", "--keyspace=.none");
        Assert.Contains("Show the keys without a keyspace", await _http.GetStringAsync("/data?prefix=myjfs"));
        Assert.Contains("its-value", await _http.GetStringAsync("/data?keyspace=.none&kind=raw"));
        Assert.Contains("its-value", await _http.GetStringAsync("/key?keyspace=.none&key=myjfs/a"));
    }

    private static async Task<string> StateAsync(TikvClient client) =>
        string.Join(
            '\n',
            [
                .. (await client.Admin.Stores.ListStatusAsync()).Select(store => $"{store.Condition}"),
                .. (await client.Admin.Scheduling.ListSchedulersAsync()).Schedulers.Select(s =>
                    $"{s.Scheduler} {s.PausedMillis > 0}"
                ),
                $"{await client.Raw.GetStringAsync("from-console")}",
            ]
        );

    /// <param name="line">The method and the URL.</param>
    private async Task<(int Status, string Text)> SendAsync(string line, params (string Name, string Value)[] headers)
    {
        using var request = new HttpRequestMessage(new HttpMethod(line.Split(' ')[0]), line.Split(' ')[1]);
        foreach (var (name, value) in headers)
            request.Headers.TryAddWithoutValidation(name, value);
        using var response = await _http.SendAsync(request);
        return ((int)response.StatusCode, await response.Content.ReadAsStringAsync());
    }
}
