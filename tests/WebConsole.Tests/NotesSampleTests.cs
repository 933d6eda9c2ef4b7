using System.Collections.Concurrent;
using System.Net;
using System.Text.Json.Nodes;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace TiKvActors.WebConsole.Tests;

/// <summary>Follows docs/coding/instances.md with samples/Notes.</summary>
[Trait("Tier", "Full")]
public sealed class NotesSampleTests : IAsyncDisposable
{
    private readonly NotesInstance[] _all = [new(), new(), new()];
    private readonly ConcurrentQueue<int> _acknowledged = [];

    public async ValueTask DisposeAsync() =>
        await Task.WhenAll(_all.Select(instance => instance.DisposeAsync().AsTask()));

    [Fact]
    public async Task Application_grows_to_three_instances_restarts_loses_a_disk_and_shrinks_without_losing_a_note()
    {
        var (first, second, third) = (_all[0], _all[1], _all[2]);
        await first.StartAsync();
        using var end = new CancellationTokenSource();
        var load = Task.Run(() => WriteAsync(end.Token));
        await ProgressAsync();

        Assert.Equal(0, await first.Process.TerminateAsync());
        await first.StartAsync(_all);

        // The first of two instances doesn't depend on the second.
        await second.StartAsync(_all);
        await second.Process.KillAsync();
        await ProgressAsync();
        await Task.WhenAll(second.StartAsync(_all), third.StartAsync(_all));
        await AllAreSafeToStopAsync();

        foreach (var instance in _all)
        {
            Assert.Equal(0, await instance.Process.TerminateAsync());
            Assert.DoesNotContain("TKA193", instance.Process.Output);
            await instance.StartAsync(_all);
            await ProgressAsync();
        }

        // The first instance loses its disk. The second can't be spared until the first is whole again.
        await first.Process.KillAsync();
        first.LoseDisk();
        await second.Process.SignalAsync("TERM");
        await second.Process.PrintsAsync("TKA192");
        await ProgressAsync();
        await first.StartAsync(_all);
        Assert.Equal(0, await second.Process.ExitAsync());
        await second.StartAsync(_all);
        await AllAreSafeToStopAsync();

        await RunAsync("ctl", "config", "set", "max-replicas", "1");
        foreach (
            var line in (await RunAsync("ctl", "store", "list", "--json")).Split(
                '\n',
                StringSplitOptions.RemoveEmptyEntries
            )
        )
        {
            var store = JsonNode.Parse(line)!;
            if ($"{store["address"]}" != first.Address)
                await RunAsync("ctl", "store", "remove", $"{store["id"]}");
        }

        Assert.Equal((0, 0), (await second.Process.ExitAsync(), await third.Process.ExitAsync()));
        await ProgressAsync();
        await end.CancelAsync();
        await load;
        Assert.Equal(0, await first.Process.TerminateAsync());
        await first.StartAsync(_all);
        foreach (var note in _acknowledged)
            Assert.Equal($"text {note}", await first.Http.GetStringAsync($"/notes/{note}"));
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Console_below_a_path_of_the_application_is_only_for_operators()
    {
        var instance = _all[0];
        await instance.StartAsync();
        using var stored = await instance.Http.PutAsync("/notes/shopping", new StringContent("pears"));
        await using var browser = await Browser.OpenAsync($"{instance.Url}/tikv");
        var page = browser.Page;

        await LogInAsync(page, "guest", "welcome");
        await Expect(page.Locator("body")).ToHaveTextAsync("Only operators may see this.");
        foreach (var path in new[] { "data", "metrics", "config", "assets/console.js", "actions/split" })
            Assert.Equal((int)HttpStatusCode.Forbidden, (await page.GotoAsync($"/tikv/{path}"))!.Status);

        await page.GotoAsync("/login");
        await LogInAsync(page, "admin", "secret");
        await Expect(page.Locator("canvas").First).ToBeVisibleAsync();
        await browser.GoToAsync("Data");
        await browser.Link("notes/shopping").ClickAsync();
        await Expect(page.Locator("main")).ToContainTextAsync("pears");
        await browser.Link("Find its region").ClickAsync();
        await Expect(page.Locator("h1")).ToContainTextAsync("Region ");
        await browser.GoToAsync("Stores");
        await page.GetByRole(AriaRole.Link, new() { Name = "Pause" }).First.ClickAsync();
        await browser.ConfirmAsync("");
        await browser.GoToAsync("Events");
        await Expect(page.Locator("main")).ToContainTextAsync("requested by user admin");
    }

    private static async Task LogInAsync(IPage page, string user, string password)
    {
        await page.GetByLabel("User").FillAsync(user);
        await page.GetByLabel("Password").FillAsync(password);
        await page.GetByRole(AriaRole.Button).ClickAsync();
    }

    private async Task<string> RunAsync(params string[] arguments) =>
        (await Programs.RunTkvAsync(0, [.. arguments, "--endpoint", _all[0].Endpoint])).Output;

    private async Task AllAreSafeToStopAsync()
    {
        foreach (var instance in _all)
        {
            string[] command = ["ctl", "cluster", "safe-to-stop", instance.Address, "--endpoint", instance.Endpoint];
            (int ExitCode, string, string) last = default;
            await Eventually.TrueAsync(
                async () => (last = await Programs.TryTkvAsync(command)).ExitCode == 0,
                () => $"{last}"
            );
        }
    }

    private Task ProgressAsync()
    {
        var goal = _acknowledged.Count + 50;
        return Eventually.TrueAsync(() => _acknowledged.Count >= goal, "more notes are acknowledged");
    }

    /// <summary>Writes notes through the instances in turn, whether they run or not.</summary>
    private async Task WriteAsync(CancellationToken end)
    {
        for (var note = 0; !end.IsCancellationRequested; note++)
        {
            // The pause leaves the cores to the instances that start.
            await Task.Delay(20, CancellationToken.None);
            try
            {
                using var text = new StringContent($"text {note}");
                using var response = await _all[note % _all.Length]
                    .Http.PutAsync($"/notes/{note}", text, CancellationToken.None);
                if (response.IsSuccessStatusCode)
                    _acknowledged.Enqueue(note);
            }
            catch (HttpRequestException)
            {
                // The instance is down.
            }
        }
    }
}
