using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using Deque.AxeCore.Playwright;
using Microsoft.Playwright;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using static Microsoft.Playwright.Assertions;

namespace TiKvActors.WebConsole.Tests;

/// <summary>What an operator does with the console alone, in a real browser.</summary>
[Trait("Tier", "Full")]
public sealed class ConsoleBrowserTests
{
    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_finds_a_hot_key_range()
    {
        await using var playground = await StartAsync("");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        await SplitAsync(client);
        await client.Raw.PutAsync("key:07:hot", "value");
        await client.Raw.PutAsync("key:02:warm", "value");
        using var end = new CancellationTokenSource();
        var load = Task.Run(async () =>
        {
            for (var i = 0; !end.IsCancellationRequested; i++, await Task.Delay(5))
                await client.Raw.GetAsync(i % 10 == 0 ? "key:02:warm" : "key:07:hot");
        });

        await using var browser = await Browser.OpenAsync(playground.Management);
        await browser.GoToAsync("Key heat map");
        await Expect(browser.Rows("Hottest ranges").First).ToContainTextAsync("key:07 to key:08");

        // Zoom into the range, which then fills the map, and click into it.
        await browser.Link("Zoom").First.ClickAsync();
        await Expect(browser.Link("Show all keys and times")).ToBeVisibleAsync();
        await browser.Page.Locator(".heat canvas").First.ClickAsync();
        var region = await client.Admin.Regions.GetByKeyAsync("key:07:hot");
        await Expect(browser.Page.Locator("h1")).ToHaveTextAsync($"Region {region!.Region.Id}");
        await Expect(browser.Rows("Why it is here").First).ToBeVisibleAsync();
        await browser.Link("Browse its keys").ClickAsync();
        await Expect(browser.Rows("Keys").First).ToContainTextAsync("key:07:hot");
        await end.CancelAsync();
        await load;
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_finds_the_transaction_that_blocks_others()
    {
        await using var playground = await StartAsync("");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        await using var browser = await Browser.OpenAsync(playground.Management);
        var pessimistic = new TransactionOptions { Pessimistic = true };
        await client.Transactions.RunAsync(transaction => transaction.PutAsync("account:ada", "100"));
        using var older = await client.Transactions.BeginAsync(pessimistic);
        foreach (var i in Enumerable.Range(0, 12))
            await older.LockAsync($"report:{i}");
        using var blocker = await client.Transactions.BeginAsync(pessimistic);
        await blocker.LockAsync("account:ada");
        // Each of these holds its own key, and waits for the blocker's.
        var waiters = Enumerable
            .Range(0, 2)
            .Select(async i =>
            {
                using var waiter = await client.Transactions.BeginAsync(pessimistic);
                await waiter.LockAsync($"account:{i}");
                await waiter.LockAsync("account:ada", wait: TimeSpan.FromMinutes(2));
            })
            .ToList();

        await browser.GoToAsync("Transactions");
        await Expect(browser.Rows("Blocking transactions").First)
            .ToContainTextAsync(
                new Regex($@"{blocker.StartTimestamp}.*Blocks.*account:ada.*txn\s*2", RegexOptions.Singleline)
            );
        await Expect(browser.Rows("Oldest locks").First.Locator("td").Nth(2)).ToHaveTextAsync("12");
        await Expect(browser.Rows("Oldest locks").Nth(1)).ToContainTextAsync($"{blocker.StartTimestamp}");
        await browser.Link("account:ada").First.ClickAsync();
        await Expect(browser.Page.Locator("#versions"))
            .ToContainTextAsync($"Transaction {blocker.StartTimestamp} holds a lock");
        await Expect(browser.Page.Locator(".value")).ToHaveTextAsync("100");

        blocker.RollBack();
        await Task.WhenAll(waiters);
        await browser.GoToAsync("Transactions");
        await Expect(browser.Page.GetByText("No transaction is waiting")).ToBeVisibleAsync();
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_sees_a_killed_node_and_its_regions_recover()
    {
        await using var playground = await StartAsync("--processes --pds 3");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoints);
        await SplitAsync(client);
        // The worst case: the node that runs PD dies. The console is another node's.
        var report = await client.Admin.Monitoring.GetReportAsync();
        var index = report.Nodes.ToList().FindIndex(node => node.Address == report.Cluster.Pd);
        var victim = report.Nodes[index];
        var console = new UriBuilder(playground.Management);
        console.Port += (index + 1) % 3;
        await using var browser = await Browser.OpenAsync($"{console}");
        var verdict = browser.Page.Locator("#verdict");
        var store = browser.Rows("Stores").Filter(new() { HasText = victim.Address });
        await Expect(verdict).ToHaveTextAsync("The cluster is healthy");
        await Eventually.TrueAsync(
            async () => (await client.Admin.Stores.GetStatusAsync(victim.StoreId))!.Leaders > 0,
            "it leads regions"
        );

        using (var process = Process.GetProcessById((int)victim.Resources.ProcessId))
            process.Kill();
        await Expect(browser.Page.Locator("#findings")).ToContainTextAsync(victim.Address);
        await Expect(browser.Rows("Nodes").Filter(new() { HasText = victim.Address }))
            .ToContainTextAsync("No response");
        await browser.GoToAsync("Stores");
        await Expect(store.Locator("td.num").First).ToHaveTextAsync("0");
        await Expect(browser.Page.Locator(".cell.silent").First).ToBeVisibleAsync();
        await browser.GoToAsync("Events");
        await Expect(browser.Rows("Events").Filter(new() { HasText = "election" }).First).ToBeVisibleAsync();

        await browser.GoToAsync("Overview");
        await playground.TypeAsync(string.Create(CultureInfo.InvariantCulture, $"start {index + 1}"));
        await Expect(verdict).ToHaveTextAsync("The cluster is healthy");

        // The console's own node freezes, so its requests get neither a response nor an error.
        var own = $"{report.Nodes[(index + 1) % 3].Resources.ProcessId}";
        await Programs.RunAsync("kill", "-STOP", own);
        try
        {
            await Expect(browser.Page.Locator("#offline"))
                .ToContainTextAsync("The page is as it was at", new() { Timeout = 15_000 });
        }
        finally
        {
            await Programs.RunAsync("kill", "-CONT", own);
        }

        await Expect(browser.Page.Locator("#offline")).ToBeHiddenAsync();
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_drains_a_store_and_removes_it()
    {
        await using var playground = await StartAsync("--stores 4");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        await SplitAsync(client);
        var nodes = (await client.Admin.Monitoring.GetReportAsync()).Nodes;
        var last = nodes[^1];
        var id = last.StoreId;
        await using var browser = await Browser.OpenAsync(playground.Management);
        await browser.GoToAsync("Stores");
        var store = browser.Rows("Stores").Filter(new() { HasText = last.Address });
        await Expect(store.Locator("td.num").First).Not.ToHaveTextAsync("0");

        await browser.Link($"Drain store {id}").PressAsync("Enter");
        await browser.ConfirmAsync("gives it no new ones");
        await Expect(store).ToContainTextAsync("Drained");
        Assert.Equal(0u, (await client.Admin.Stores.GetStatusAsync(id))!.Leaders);

        var (regions, _) = await client.Admin.Regions.ListAsync(new RegionFilter { StoreId = id });
        var transfer = await browser.Page.APIRequest.GetAsync(
            $"/actions/transfer-leader?region={regions[0].Region.Id}&store={id}"
        );
        Assert.StartsWith($"Store {id} cannot lead region", await transfer.TextAsync());

        await browser.Link($"Pause evict-leader of store {id}").PressAsync("Enter");
        await browser.ConfirmAsync("This interrupts the drain");
        await Expect(store).ToContainTextAsync("Drain paused");
        var drain = await browser.Page.APIRequest.GetAsync($"/actions/drain-store?store={id}");
        Assert.Contains("Resume its scheduler", await drain.TextAsync());

        // Only the first three nodes may run PD.
        await browser.Link($"Remove store {nodes[1].StoreId}").PressAsync("Enter");
        await Expect(browser.Page.GetByRole(AriaRole.Dialog))
            .ToContainTextAsync(new Regex("can't finish yet.*no other healthy node may run PD"));
        await browser.Page.Keyboard.PressAsync("Escape");

        await browser.Link($"Remove store {id}").PressAsync("Enter");
        await browser.ConfirmAsync("can never return");
        await Expect(store).ToHaveCountAsync(0);
        await Expect(browser.Page.Locator("#schedulers")).Not.ToContainTextAsync("evict-leader");
        await browser.GoToAsync("Events");
        await browser.Link("Actions").ClickAsync();
        await Expect(browser.Rows("Events"))
            .ToContainTextAsync([$"Remove store {id}: requested by 127.0.0.1", $"Drain store {id}"]);
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_removes_a_PD_node_of_the_demo_but_no_second_store()
    {
        await using var playground = await StartAsync("--demo");
        var nodes = (await playground.Client.Admin.Monitoring.GetReportAsync()).Nodes;
        await using var browser = await Browser.OpenAsync($"{playground.Management}/stores");
        var url = $"/actions/remove-store?store={nodes[1].StoreId}";
        await Eventually.TrueAsync(
            async () =>
                await browser.Page.APIRequest.GetAsync(url) is { Ok: true } dialog
                && !(await dialog.TextAsync()).Contains("finish yet"),
            "PD has heard from all nodes"
        );

        await browser.Link($"Remove store {nodes[1].StoreId}").ClickAsync();
        await browser.ConfirmAsync("can never return");
        await Expect(browser.Rows("Stores").Filter(new() { HasText = nodes[1].Address })).ToHaveCountAsync(0);
        await Expect(browser.Page.Locator("#health")).ToContainTextAsync("Healthy");

        await browser.Link($"Remove store {nodes[2].StoreId}").ClickAsync();
        await browser.ExpectRefusalAsync("only 2 would be left");
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_learns_of_a_stopped_node_despite_an_open_dialog_or_a_selection()
    {
        await using var playground = await StartAsync("");
        var nodes = (await playground.Client.Admin.Monitoring.GetReportAsync()).Nodes;
        var leaving = nodes[1].Address;
        await Eventually.TrueAsync(
            async () => await playground.Client.Admin.Nodes.CheckSafeToStopAsync(leaving) is [],
            "the node is safe to stop"
        );
        await using var overview = await Browser.OpenAsync(playground.Management);
        var verdict = overview.Page.Locator("#verdict");
        await Expect(verdict).ToHaveTextAsync("The cluster is healthy");
        await overview.Page.Locator("h1").SelectTextAsync();
        await Expect(overview.Page.Locator("#offline")).ToContainTextAsync("Updates wait while text is selected");
        await using var browser = await Browser.OpenAsync($"{playground.Management}/actions/leave?node={leaving}");
        await Expect(browser.Page.Locator(".confirmation")).Not.ToContainTextAsync("not safe to stop");

        await playground.TypeAsync("stop 3");
        await Eventually.TrueAsync(
            async () => await playground.Client.Admin.Nodes.CheckSafeToStopAsync(leaving) is [_, ..],
            "the node is needed"
        );

        await Expect(verdict).ToHaveTextAsync("The cluster needs attention");
        await overview.GoToAsync("Stores");
        await overview.Link($"Drain store {nodes[1].StoreId}").ClickAsync();
        await Expect(overview.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync($"{leaving} is not safe to stop now");

        await browser.Page.GetByRole(AriaRole.Button, new() { Name = "Confirm" }).ClickAsync();

        var dialog = browser.Page.GetByRole(AriaRole.Dialog);
        await Expect(dialog).ToContainTextAsync("The risks have changed");
        await playground.Client.Transactions.RunAsync(transaction => transaction.PutAsync("still", "served"));
        await browser.ConfirmAsync($"{leaving} is not safe to stop now");
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_splits_a_region_moves_its_leader_and_changes_a_key()
    {
        await using var playground = await StartAsync("--set tikv.management.data=write");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        await SplitAsync(client);
        await using var browser = await Browser.OpenAsync($"{playground.Management}/stores");
        await browser.Link("Pause balance-leader").ClickAsync();
        await browser.ConfirmAsync("for 10 minutes");
        await Expect(browser.Rows("Schedulers").Filter(new() { HasText = "balance-leader" }))
            .ToContainTextAsync("Paused");

        await browser.GoToAsync("Regions");
        await browser.Page.GetByLabel("Key", new() { Exact = true }).FillAsync("key:03:x");
        await browser.Page.Keyboard.PressAsync("Enter");
        await Expect(browser.Rows("Regions")).ToHaveCountAsync(1);
        await browser.Rows("Regions").GetByRole(AriaRole.Link).ClickAsync();
        var follower = browser.Rows("Replicas").Filter(new() { HasText = "voter" }).First;
        var node = await follower.Locator("td").Nth(1).InnerTextAsync();
        await follower.GetByText("Make leader").ClickAsync();
        await browser.ConfirmAsync("No data moves");
        await Expect(browser.Rows("Replicas").Filter(new() { HasText = node }).Locator("td").Nth(3))
            .ToHaveTextAsync("leader");
        await browser.Page.GetByLabel("First key of the second part").FillAsync("key:03:x");
        await browser.Page.Keyboard.PressAsync("Enter");
        await browser.ConfirmAsync("The region becomes two");
        await Expect(browser.Page.Locator("#range")).ToContainTextAsync("key:03:x");

        await browser.Page.GotoAsync("/key?kind=transactional&key=edited");
        await browser.Page.GetByLabel("New value").FillAsync(@"<b>\x00");
        await browser.Page.GetByLabel("as a byte").CheckAsync();
        await browser.Page.Keyboard.PressAsync("Enter");
        await browser.ConfirmAsync("4 bytes");
        await Expect(browser.Page.Locator(".value")).ToHaveTextAsync(@"<b>\x00");
        await browser.Link("Delete").ClickAsync();
        await browser.ConfirmAsync("is deleted");
        await Expect(browser.Rows("Versions")).ToContainTextAsync(["delete", "put"]);

        const string Record = "kind=transactional&key=(%22table:user%22,%22record%22,1)";
        foreach (var action in new[] { $"delete-key?{Record}", $"put-key?{Record}&value=v" })
        {
            var refused = await browser.Page.APIRequest.PostAsync($"/actions/{action}");
            Assert.Equal(409, refused.Status);
            Assert.Contains("belongs to table user", await refused.TextAsync());
        }

        await browser.Page.GotoAsync($"/key?{Record}");
        await browser.Link("Force a change").ClickAsync();
        await browser.Page.GetByLabel("New value").FocusAsync();
        await browser.Page.Keyboard.InsertTextAsync(new string('x', 3000));
        await browser.Page.Keyboard.PressAsync("Enter");
        await browser.ConfirmAsync("bypasses the key's table");
        await Expect(browser.Page.Locator(".value")).ToHaveTextAsync(new string('x', 3000));
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_pauses_a_queue_and_retries_and_discards_its_dead_letters()
    {
        await using var playground = await StartAsync("--stores 1 --set tikv.management.data=write");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        var queue = new TikvQueue<string>("mail");
        foreach (var id in new[] { "a", "b", "c" })
            await client.Transactions.RunAsync(transaction => queue.EnqueueAsync(transaction, id, new() { Id = id }));
        await using var browser = await Browser.OpenAsync($"{playground.Management}/queues");
        await browser.Link("mail").ClickAsync();

        await queue.RunAllAsync(client.Transactions, new FailingHandler());

        await Expect(browser.Rows("Dead letters")).ToContainTextAsync(["no server", "no server", "no server"]);
        Assert.Empty((await browser.Page.RunAxe()).Violations);
        await browser.Link("Retry job a").ClickAsync();
        await browser.ConfirmAsync("Job a is due at once");
        await Expect(browser.Rows("Dead letters")).ToHaveCountAsync(2);
        var stale = await browser.Page.APIRequest.PostAsync("/actions/discard-jobs?name=mail&id=a&state=dead");
        Assert.Contains("no longer dead", await stale.TextAsync());
        await Expect(browser.Page.Locator("#health")).ToContainTextAsync("Needs attention");

        await browser.Link("Discard job b").FocusAsync();
        await AddDeadLetterAsync("d");
        await Expect(browser.Rows("Dead letters")).ToHaveCountAsync(4);
        await Expect(browser.Link("Discard job b")).ToBeFocusedAsync();

        await browser.Link("Discard all").ClickAsync();
        await Expect(browser.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("This deletes 4 dead letters");
        await AddDeadLetterAsync("late");
        await browser.ConfirmAsync("never runs again");
        await Expect(browser.Rows("Dead letters")).ToContainTextAsync(["late"]);
        await browser.Link("Retry all").ClickAsync();
        await browser.ConfirmAsync("Each one is due at once");
        await browser.Link("Pause the queue").ClickAsync();
        await browser.ConfirmAsync("No worker starts a job");
        await Expect(browser.Link("Resume the queue")).ToBeVisibleAsync();
        var status = await queue.GetStatusAsync(client.Transactions);
        Assert.Equal((1, 0, true), (status.Backlog, status.DeadLetters, status.IsPaused));
        await browser.GoToAsync("Events");
        await Expect(browser.Rows("Events"))
            .ToContainTextAsync(["Pause queue mail", "Discard all dead letters of queue mail", "Retry a dead letter"]);

        async Task AddDeadLetterAsync(string id)
        {
            await client.Transactions.RunAsync(transaction => queue.EnqueueAsync(transaction, id, new() { Id = id }));
            await queue.RunAllAsync(client.Transactions, new FailingHandler());
        }
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Pages_are_accessible_in_both_themes_and_need_no_other_host()
    {
        await using var playground = await StartAsync("--demo");
        await using var browser = await Browser.OpenAsync(playground.Management);
        var foreign = new List<string>();
        browser.Page.Request += (_, request) =>
            foreign.AddRange(request.Url.StartsWith(playground.Management) ? [] : [request.Url]);
        string[] urls =
        [
            "/",
            "/cluster",
            "/stores",
            "/regions",
            "/heat",
            "/transactions",
            "/data",
            "/tables",
            "/queues",
            "/key?key=k",
            "/backups",
            "/events",
            "/settings",
            "/watch?prefix=",
            "/access",
            "/nowhere",
            "/actions/pause-scheduler?scheduler=balance-leader",
        ];
        foreach (var (scheme, width) in new[] { (ColorScheme.Light, 1400), (ColorScheme.Dark, 390) })
        {
            await browser.Page.EmulateMediaAsync(new() { ColorScheme = scheme });
            await browser.Page.SetViewportSizeAsync(width, 900);
            foreach (var url in urls)
            {
                await browser.Page.GotoAsync(url);
                var violations = (await browser.Page.RunAxe())
                    .Violations.Select(v => $"{v.Help}: {v.Nodes[0].Html}")
                    .ToList();
                Assert.True(violations.Count == 0, $"{url}, {scheme}:\n{string.Join('\n', violations)}");
                Assert.True(
                    await browser.Page.EvaluateAsync<int>("document.documentElement.scrollWidth") <= width,
                    $"{url} is too wide"
                );
                var hidden = await browser
                    .Page.Locator(".records td")
                    .EvaluateAllAsync<string[]>(
                        "cells => cells.filter(cell => cell.getBoundingClientRect().right > innerWidth).map(cell => "
                            + "cell.innerText)"
                    );
                Assert.True(
                    hidden.Length == 0,
                    $"{url} hides cells at a width of {width}: {string.Join(", ", hidden)}"
                );
            }
        }

        Assert.Empty(foreign);
    }

    [Fact]
    public async Task Search_for_keys_stops_after_many_empty_regions_and_can_be_continued()
    {
        await using var playground = await StartAsync("--stores 1");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        await client.Raw.PutAsync("k099", "first-after-the-stop");
        await client.Admin.Regions.SplitAsync(
            [.. Enumerable.Range(0, 120).Select(i => (TikvBytes)$"k{i:000}")],
            Protocol.KeyKind.Raw
        );
        await Eventually.TrueAsync(
            async () =>
                (await client.Admin.Monitoring.GetReportAsync()).Regions is { Regions: > 120, CoversAllKeys: true },
            "PD knows all regions"
        );
        using var http = new HttpClient { BaseAddress = new Uri(playground.Management) };

        var first = await http.GetStringAsync("/data");
        Assert.Contains("no raw keys in these regions", first);
        Assert.Contains("data?from=k099", first);
        var second = await http.GetStringAsync("/data?from=k099");
        Assert.Contains("first-after-the-stop", second);
        Assert.DoesNotContain("has stopped", second);
        Assert.DoesNotContain("has stopped", await http.GetStringAsync("/data?prefix=k00"));
    }

    [Fact]
    public async Task Console_is_loaded_by_its_first_request_and_obeys_its_settings()
    {
        Needs.Linux("/proc");
        await using var playground = await StartAsync(
            "--stores 1 --set tikv.management.allow-changes=off --set tikv.management.data=off --set "
                + "tikv.allowed-hosts=[db]"
        );
        using var http = new HttpClient
        {
            BaseAddress = new Uri(playground.Management),
            DefaultRequestHeaders = { Host = "db" },
        };
        await http.GetStringAsync("/metrics");
        Assert.False(IsLoaded());
        Assert.Contains("Actions are off", await http.GetStringAsync("/stores"));
        Assert.True(IsLoaded());
        using var action = await http.PostAsync("/actions/pause-scheduler?scheduler=balance-leader", null);
        using var data = await http.GetAsync("/data");
        Assert.Equal((403, 403), ((int)action.StatusCode, (int)data.StatusCode));
        using var tables = await http.GetAsync("/tables");
        using var records = await http.GetAsync("/table?name=order");
        Assert.Equal((403, 403), ((int)tables.StatusCode, (int)records.StatusCode));
        foreach (var url in new[] { "/journal", "/entity?id=cart", "/entry?id=cart&number=1", "/projections" })
        {
            using var journal = await http.GetAsync(url);
            Assert.Equal(403, (int)journal.StatusCode);
        }

        bool IsLoaded() =>
            File.ReadAllText($"/proc/{playground.Id}/maps").Contains("TiKvActors.WebConsole", StringComparison.Ordinal);
    }

    private static Task<PlaygroundProcess> StartAsync(string arguments) =>
        PlaygroundProcess.StartAsync($"--ephemeral {arguments}");

    private static Task SplitAsync(TikvClient client) =>
        client.Admin.Regions.SplitAsync(
            [.. Enumerable.Range(0, 12).Select(i => (TikvBytes)$"key:{i:00}")],
            Protocol.KeyKind.Raw
        );

    private sealed class FailingHandler : IJobHandler<string>
    {
        public Task HandleAsync(TikvJob<string> job, CancellationToken cancellationToken) =>
            throw new IOException("no server");
    }
}
