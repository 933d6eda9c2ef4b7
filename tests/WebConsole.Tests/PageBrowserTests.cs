using System.Text;
using System.Text.RegularExpressions;
using Microsoft.Playwright;
using TiKvActors.Client;
using TiKvActors.Protocol;
using static Microsoft.Playwright.Assertions;

namespace TiKvActors.WebConsole.Tests;

/// <summary>The pages of a single node, in a real browser. Each test has its own keys and settings.</summary>
[Trait("Tier", "Full")]
public sealed class PageBrowserTests(PageBrowserTests.SingleNode node) : IClassFixture<PageBrowserTests.SingleNode>
{
    [Fact, NeedsProgram(Browser.Program)]
    public async Task Search_for_a_setting_shows_the_value_that_is_in_force()
    {
        await node.RunAsync(0, "ctl", "config", "set", "leader-schedule-limit", "17");
        await using var browser = await Browser.OpenAsync($"{node.Management}/settings");

        await SearchAsync("tikv.pd.leader-schedule");
        await Expect(browser.Rows("Changed while running")).ToContainTextAsync("17");
        await Expect(browser.Rows("Configuration"))
            .ToContainTextAsync(new Regex(@"17\s+tkv ctl config set\s*4\s+default, overridden"));
        await SearchAsync("split-size");
        await Expect(browser.Page.Locator("#changed-while-running")).ToContainTextAsync("No changed setting matches");

        async Task SearchAsync(string name)
        {
            await browser.Page.GetByLabel("Name contains").FillAsync(name);
            await browser.Page.Keyboard.PressAsync("Enter");
            await Expect(browser.Page).ToHaveURLAsync(new Regex($"name={name}"));
        }
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Data_page_creates_keys_even_with_empty_values()
    {
        foreach (var kind in new[] { "raw", "transactional" })
        {
            await using var browser = await Browser.OpenAsync($"{node.Management}/data?prefix=new:&kind={kind}");
            await browser.Page.GetByLabel("Key", new() { Exact = true }).FillAsync($"new:<b>{kind}");
            await browser.Page.Keyboard.PressAsync("Enter");
            await browser.ConfirmAsync("gets an empty value");
            await Expect(browser.Rows("Keys")).ToContainTextAsync($"new:<b>{kind}");
        }

        Assert.Equal(0, (await node.Client.Raw.GetAsync("new:<b>raw"))?.Length);
        Assert.Equal(0, (await node.Client.Transactions.GetAsync("new:<b>transactional"))?.Length);
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Settings_page_has_the_command_for_each_setting_of_PD()
    {
        await using var browser = await Browser.OpenAsync($"{node.Management}/settings?show=all");
        var settings = browser.Page.Locator("#configuration");

        foreach (var setting in await node.Client.Admin.Scheduling.GetSettingsAsync())
            Assert.Contains($"tkv ctl config set tikv.pd.{setting.Name} VALUE", await settings.TextContentAsync());
        await Expect(browser.Rows("Configuration").Filter(new() { HasText = "tikv.gc.life-time" }))
            .ToContainTextAsync("Restart each node");
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task New_key_gets_the_chosen_kind_and_its_value_as_it_was_typed()
    {
        string[] values = ["""{"path":"C:\\tmp"}""", @"C:\new\x41", """("not", "a tuple")""", "a+b &c%20 é"];
        foreach (var (i, value) in values.Index())
        {
            await using var browser = await Browser.OpenAsync($"{node.Management}/data?prefix=typed&kind=raw");
            await browser.Page.GetByLabel("Kind of keys").SelectOptionAsync("transactional");
            await browser.Page.GetByLabel("Key", new() { Exact = true }).FillAsync($"typed{i}");
            await browser.Page.GetByLabel("Value", new() { Exact = true }).FillAsync(value);
            await browser.Page.Keyboard.PressAsync("Enter");
            await browser.ConfirmAsync("Write a transactional key");

            Assert.Equal(value, Encoding.UTF8.GetString((await node.Client.Transactions.GetAsync($"typed{i}"))!));
            await browser.Page.GotoAsync($"/key?kind=transactional&key=typed{i}");
            await Expect(browser.Page.Locator(".value")).ToHaveTextAsync(value);
        }
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Data_and_Watch_choose_the_same_kind_of_keys()
    {
        await node.Client.Raw.PutAsync("only-raw", "v");
        await node.Client.Transactions.RunAsync(transaction => transaction.PutAsync("only-transactional", "v"));
        await using var browser = await Browser.OpenAsync(node.Management);

        foreach (var page in new[] { "data", "watch" })
        {
            foreach (var kind in new[] { "raw", "transactional" })
            {
                await browser.Page.GotoAsync($"/{page}?prefix=only-{kind}");
                await Expect(browser.Page.GetByLabel("Kind of keys")).ToHaveValueAsync(kind);
            }
        }
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Table_marks_expired_records_and_a_mistyped_search_keeps_its_page()
    {
        var logins = new TikvTable<Login, int>("login", login => login.Id);
        logins.Expiry(login => login.Expires);
        Login[] records = [new(1, DateTime.UtcNow.AddDays(-1)), new(2, DateTime.UtcNow.AddDays(1)), new(3, null)];
        // While its writer is open, an expired record is swept.
        await using (var writer = new TikvClient(node.Endpoint))
            await writer.Transactions.RunAsync(transaction => logins.BatchPutAsync(transaction, records));
        await using var browser = await Browser.OpenAsync($"{node.Management}/table?name=login");
        await Expect(browser.Rows("Records").Locator(".note")).ToHaveTextAsync(["expired", "", ""]);

        var key = browser.Page.GetByRole(AriaRole.Textbox);
        await key.FillAsync("one");
        await browser.Page.Keyboard.PressAsync("Enter");
        await Expect(browser.Page.GetByRole(AriaRole.Alert)).ToContainTextAsync("this field takes a whole number");
        await Expect(key).ToHaveValueAsync("one");
        await Expect(browser.Rows("Records")).ToHaveCountAsync(3);

        await key.FillAsync("1");
        await browser.Page.Keyboard.PressAsync("Enter");
        await Expect(browser.Rows("Records")).ToHaveCountAsync(1);
        await browser.Link("Open").ClickAsync();
        await Expect(browser.Page.Locator("#record")).ToContainTextAsync("Expired");
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Events_beyond_the_first_page_are_counted_and_can_be_reached()
    {
        await using var browser = await Browser.OpenAsync(node.Management);
        for (var i = 0; i < 205; i++)
            Assert.True((await browser.Page.APIRequest.PostAsync($"/actions/put-key?key=event&value={i}")).Ok);

        await browser.Page.GotoAsync("/events?kind=action");
        await Expect(browser.Page.Locator("#events .card-header")).ToContainTextAsync("1 to 200 of 2");
        await browser.Link("Older").ClickAsync();
        await Expect(browser.Page.Locator("#events .card-header")).ToContainTextAsync("201 to 2");
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Regions_with_long_bounds_differ_and_a_new_order_begins_on_the_first_page()
    {
        var prefix = $"tenant/{new string('x', 200)}/";
        var suffix = string.Concat(Enumerable.Repeat("🙂", 100));
        await node.Client.Admin.Regions.SplitAsync(
            [.. Enumerable.Range(0, 60).Select(i => (TikvBytes)$"{prefix}{i:00}/y{suffix}")],
            KeyKind.Raw
        );
        await using var browser = await Browser.OpenAsync($"{node.Management}/regions");
        await Expect(
                browser.Rows("Regions").Filter(new() { HasTextRegex = new(@"x/07/y(🙂)+… to tenant/.*x/08/y(🙂)+…") })
            )
            .ToHaveCountAsync(1);

        await browser.Link("Next").ClickAsync();
        await Expect(browser.Page.Locator("#regions .card-header")).ToContainTextAsync("51 to ");
        await browser.Link("Largest").ClickAsync();
        await Expect(browser.Page.Locator("#regions .card-header")).ToContainTextAsync(new Regex(@"\D1 to 50"));
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Latency_of_a_lone_request_is_drawn()
    {
        await using var browser = await Browser.OpenAsync($"{node.Management}/");
        await browser.Link("5 min").ClickAsync();
        await Expect(browser.Page.Locator("#write-latency canvas")).ToBeVisibleAsync();

        // The node's own traffic is beyond a test's control, so the chart gets its samples from here.
        var coloredPixels = await browser.Page.EvaluateAsync<int>(
            """
            () => {
              const chart = document.querySelector('#write-latency [data-chart]');
              const data = JSON.parse(chart.dataset.chart);
              data.series[0].data = [null, 900, null].map((micros, i) => [data.now - 30000 + 2000 * i, micros]);
              chart.dataset.chart = JSON.stringify(data);
              document.dispatchEvent(new Event('console:update'));
              const canvas = chart.querySelector('canvas');
              const aboveLegend = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height - 30).data;
              return aboveLegend.filter((red, i) => i % 4 === 0 && aboveLegend[i + 2] - red > 150).length;
            }
            """
        );
        Assert.InRange(coloredPixels, 8, 80);
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Change_of_access_that_must_fail_is_refused_before_its_confirmation()
    {
        await using var browser = await Browser.OpenAsync($"{node.Management}/access");
        await browser.Page.GetByLabel("User").FillAsync("ada");
        await browser.Page.Locator("[name=privilege]").SelectOptionAsync("admin");
        await browser.Page.GetByRole(AriaRole.Button, new() { Name = "Grant" }).ClickAsync();
        await browser.ExpectRefusalAsync("The grants monitor and admin are for the whole cluster");
        await browser.Link("Turn on access control").ClickAsync();
        await browser.ExpectRefusalAsync("needs TLS");

        // The check of a valid change is neither made nor audited.
        await browser.Page.GotoAsync("/actions/grant?user=ada&privilege=admin");
        await Expect(browser.Page.GetByRole(AriaRole.Button, new() { Name = "Confirm" })).ToBeVisibleAsync();
        Assert.Empty((await node.Client.Admin.Access.GetAsync()).Grants);
        await browser.GoToAsync("Events");
        await Expect(browser.Rows("Events").First).ToBeVisibleAsync();
        await Expect(browser.Rows("Events").Filter(new() { HasText = "ChangeAccess" })).ToHaveCountAsync(0);
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Watch_goes_on_while_it_is_paused_and_admits_a_gap_after_its_tab_was_hidden()
    {
        await using var paused = await Browser.OpenAsync($"{node.Management}/watch?prefix=paused&kind=raw");
        await using var hidden = await Browser.OpenAsync($"{node.Management}/watch?prefix=hidden&kind=raw");
        foreach (var (browser, key) in new[] { (paused, "paused:1"), (hidden, "hidden:1") })
        {
            await Expect(browser.Page.Locator("#changes")).ToContainTextAsync("has changed since");
            await node.Client.Raw.PutAsync(key, "v");
            await Expect(browser.Rows("Changes")).ToContainTextAsync([key]);
        }

        await hidden.Page.EvaluateAsync(
            "Object.defineProperty(document, 'hidden', { value: true, configurable: true })"
        );
        await paused.Page.Locator("#pause").ClickAsync();
        await node.Client.Raw.PutAsync("paused:2", "v");
        // The page reads its watch once a second, and a watch that nobody reads ends after 30 s.
        for (var reads = 0; reads < 35; reads++)
            await paused.Page.WaitForResponseAsync(response => response.Url.Contains("/watch"));
        await Expect(paused.Page.Locator("#offline")).ToContainTextAsync("Updates are paused");
        await Expect(paused.Rows("Changes")).ToHaveCountAsync(1);

        await paused.Page.Locator("#pause").ClickAsync();
        await Expect(paused.Rows("Changes")).ToContainTextAsync(["paused:2", "paused:1"]);
        await Expect(paused.Page.Locator("#changes")).Not.ToContainTextAsync("Interrupted");
        await hidden.Page.EvaluateAsync("delete document.hidden");
        await Expect(hidden.Page.Locator("#changes")).ToContainTextAsync("may be missing");
        await Expect(hidden.Rows("Changes")).ToContainTextAsync(["hidden:1"]);
    }

    private sealed record Login(int Id, DateTime? Expires);

    public sealed class SingleNode()
        : PlaygroundProcess("--ephemeral --stores 1 --set tikv.management.data=write", Ports.FreeOffset()),
            IAsyncLifetime
    {
        public async ValueTask InitializeAsync() => await ReadyAsync();
    }
}
