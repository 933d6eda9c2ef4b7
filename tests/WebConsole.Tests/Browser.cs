using System.Collections.Concurrent;
using Microsoft.Playwright;

namespace TiKvActors.WebConsole.Tests;

/// <summary>A page in a headless Chromium. Disposing of it fails the test if a script has failed.</summary>
internal sealed class Browser(IPlaywright playwright, IBrowser browser, IPage page) : IAsyncDisposable
{
    public const string Program = "chromium";

    /// <summary>As long as <c>Eventually</c> waits.</summary>
    private const float TimeoutMillis = 60_000;

    private readonly ConcurrentQueue<string> _errors = new();

    public IPage Page => page;

    public static async Task<Browser> OpenAsync(string url)
    {
        var playwright = await Playwright.CreateAsync();
        var chromium = await playwright.Chromium.LaunchAsync(new() { ExecutablePath = Programs.Find(Program) });
        var context = await chromium.NewContextAsync(
            new()
            {
                BaseURL = url,
                ViewportSize = new() { Width = 1400, Height = 1000 },
            }
        );
        var browser = new Browser(playwright, chromium, await context.NewPageAsync());
        browser.Page.SetDefaultTimeout(TimeoutMillis);
        Assertions.SetDefaultExpectTimeout(TimeoutMillis);
        browser.Page.PageError += (_, error) => browser._errors.Enqueue(error);
        await browser.Page.GotoAsync(url);
        return browser;
    }

    /// <summary>Follows a link of the navigation.</summary>
    public Task GoToAsync(string section) =>
        Link(page.GetByRole(AriaRole.Navigation, new() { Name = "Pages" }), section).ClickAsync();

    public ILocator Link(string name) => Link(page.GetByRole(AriaRole.Main), name);

    /// <summary>Returns the rows of a card's table.</summary>
    public ILocator Rows(string card) =>
        page.GetByRole(AriaRole.Region, new() { Name = card, Exact = true }).Locator("tbody tr");

    /// <summary>Checks what the open dialog announces, confirms it by keyboard, and closes it.</summary>
    public async Task ConfirmAsync(string announcement)
    {
        var dialog = page.GetByRole(AriaRole.Dialog);
        await Assertions.Expect(dialog).ToContainTextAsync(announcement);
        await Assertions.Expect(Link(dialog, "Cancel")).ToBeFocusedAsync();
        await page.Keyboard.PressAsync("Tab");
        await page.Keyboard.PressAsync("Enter");
        await Assertions.Expect(dialog).ToContainTextAsync("Done");
        await page.Keyboard.PressAsync("Escape");
    }

    /// <summary>Checks that the open dialog gives a reason and offers no confirmation, and closes it.</summary>
    public async Task ExpectRefusalAsync(string reason)
    {
        var dialog = page.GetByRole(AriaRole.Dialog);
        await Assertions.Expect(dialog.GetByRole(AriaRole.Alert)).ToContainTextAsync(reason);
        await Assertions.Expect(dialog).Not.ToContainTextAsync("PD answered");
        await Assertions.Expect(dialog.GetByRole(AriaRole.Button)).ToHaveCountAsync(0);
        await page.Keyboard.PressAsync("Escape");
    }

    public async ValueTask DisposeAsync()
    {
        await browser.DisposeAsync();
        playwright.Dispose();
        Assert.Empty(_errors);
    }

    private static ILocator Link(ILocator within, string name) =>
        within.GetByRole(AriaRole.Link, new() { Name = name, Exact = true });
}
