using System.Text.Json;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>
/// Tests <c>ctl member</c> as a user types it, with a meta group of one member. The nodes of the added members are
/// never started.
/// </summary>
public sealed class MemberCommandTests
{
    private readonly int _portOffset = Ports.FreeOffset();

    private string Address => $"127.0.0.1:{2551 + _portOffset}";

    [Fact]
    public async Task Members_are_listed_added_and_removed()
    {
        using var directory = new TemporaryDirectory();
        await using var host = await TikvNode.StartAsync(
            new NodeOptions
            {
                DataDirectory = directory.File("node"),
                Port = 2551 + _portOffset,
                ClientPortOffset = _portOffset,
            }.ToConfig()
        );
        await host.Ports!.Serving;

        var (exitCode, output, _) = await RunAsync("list");
        Assert.Equal(0, exitCode);
        Assert.Matches($@"1 +{Address} +voter, leader +yes +0", output);

        Assert.Equal(0, (await RunAsync("add", "4", "127.0.0.1:1", "--no-wait")).ExitCode);
        Assert.Contains("not in the group yet", (await RunAsync("list")).Output, StringComparison.Ordinal);
        var json = (await RunAsync("list", "--json")).Output.TrimEnd('\n').Split('\n');
        var lines = json.Select(l => JsonDocument.Parse(l).RootElement).ToList();
        Assert.Equal([1, 4], lines.Select(l => l.GetProperty("id").GetInt32()));
        Assert.Equal(["voter", "waiting"], lines.Select(l => l.GetProperty("role").GetString()));
        Assert.Equal([true, false], lines.Select(l => l.GetProperty("leader").GetBoolean()));

        var slow = await RunAsync("add", "4", "127.0.0.1:1", "--timeout", "3");
        Assert.Equal(1, slow.ExitCode);
        Assert.Contains("waits until the node at 127.0.0.1:1 takes it", slow.Error, StringComparison.Ordinal);
        Assert.Contains("it continues in the background", slow.Error, StringComparison.Ordinal);

        var removed = await RunAsync("remove", "4");
        Assert.Equal(0, removed.ExitCode);
        Assert.DoesNotContain("127.0.0.1:1 ", removed.Output, StringComparison.Ordinal);
        Assert.Contains("removed", (await RunAsync("list", "--all")).Output, StringComparison.Ordinal);
        await FailsAsync(1, "cannot be used again", "add", "4", "127.0.0.1:1");
        await FailsAsync(1, "last voter", "remove", "1");
        await FailsAsync(3, "never had member 9", "remove", "9");
        await FailsAsync(3, "never had member 9", "replace", "9", "5", "127.0.0.1:1");
        await FailsAsync(1, "is the address of member 1", "add", "5", Address);
        await FailsAsync(2, "malformed endpoint", "add", "5", "127.0.0.1:x");
        await FailsAsync(2, "x", "remove", "x");
    }

    [Fact]
    public async Task Unreachable_endpoint_is_named() =>
        Assert.Contains(
            "no response from 127.0.0.1:1",
            (await Programs.TryTkvAsync(["ctl", "member", "list", "--endpoint", "127.0.0.1:1"])).Error,
            StringComparison.Ordinal
        );

    private async Task FailsAsync(int exitCode, string reason, params string[] arguments)
    {
        var result = await RunAsync(arguments);
        Assert.Contains(reason, result.Error, StringComparison.Ordinal);
        Assert.Equal(exitCode, result.ExitCode);
    }

    private Task<(int ExitCode, string Output, string Error)> RunAsync(params string[] arguments) =>
        Programs.TryTkvAsync(["ctl", "member", .. arguments, "--endpoint", $"127.0.0.1:{2379 + _portOffset}"]);
}
