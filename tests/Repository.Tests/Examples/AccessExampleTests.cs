namespace TiKvActors.Repository.Tests.Examples;

/// <summary>Runs the commands of docs/operating/access.md.</summary>
[Trait("Tier", "Full")]
public sealed class AccessExampleTests
{
    [Fact]
    public async Task Documented_commands_separate_and_limit_two_tenants_and_are_audited()
    {
        var page = Page.Read("docs/operating/access.md");
        var tenants = page.Section("Two tenants");
        var offset = Ports.FreeOffset();
        using var shell = new Shell();
        await using var playground = shell.Start($"{tenants.Span("playground")} --port-offset {offset}");
        await playground.ReadyAsync();
        await playground.PrintsAsync("export ");
        var export = playground.Output.Split("export ")[1].Split('\n')[0];
        await shell.RunAsync($"export {export}", $"export TKV_ENDPOINT=127.0.0.1:{2379 + offset}");

        await shell.RunAsync(tenants.Lines[..^1]);
        Assert.Contains(tenants.Span("permission denied"), await shell.RunAsync(1, tenants.Lines[^1]));

        var limits = page.Section("Limits").Lines;
        await shell.RunAsync(limits[..^1]);
        Assert.Matches(@"blog\s+1,?000\b.*unlimited", await shell.RunAsync(limits[^1]));

        var shown = WithoutDigits(page.Section("The audit log").Blocks.Single().Code);
        Assert.Contains(
            shown,
            Directory
                .GetDirectories(shell.FileOf("data"))
                .Select(node => Path.Combine(node, "audit", "changes.jsonl"))
                .Where(File.Exists)
                .SelectMany(File.ReadAllLines)
                .Select(WithoutDigits)
        );

        // The time, the address and the cluster's id differ only in their digits.
        static string WithoutDigits(string line) => string.Concat(line.Trim().Where(c => !char.IsAsciiDigit(c)));
    }
}
