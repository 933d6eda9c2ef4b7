using System.Diagnostics;
using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using TiKvActors.Client;

namespace TiKvActors.Host.Tests.Playground;

/// <summary>Tests <c>playground --processes</c>, whose stores are killed, paused and resumed from outside.</summary>
[Trait("Tier", "Full")]
public class PlaygroundProcessesTests
{
    [Fact]
    public async Task Paused_or_killed_store_does_not_interrupt_clients_and_comes_back()
    {
        await using var playground = await StartAsync("--ephemeral");
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoint);
        var client = tikv.Raw;
        var paused = await ProcessOfAsync(playground, "node 3 is process (\\d+)");
        await Programs.RunAsync("kill", "-STOP", $"{paused}");
        await client.PutUntilAcknowledgedAsync(Bytes("before"), Bytes("1"));
        await Programs.RunAsync("kill", "-CONT", $"{paused}");
        Assert.Equal(Bytes("1"), await client.GetAsync(Bytes("before")));

        var process = await ProcessOfAsync(playground, $"node 2 is process (\\d+)");
        await Programs.RunAsync("kill", "-KILL", $"{process}");
        await playground.PrintsAsync($"node 2 (process {process}) ended with exit status 137");
        await client.PutUntilAcknowledgedAsync(Bytes("meanwhile"), Bytes("2"));
        await playground.TypeAsync("start 2");
        var next = await ProcessOfAsync(playground, "node 2 is running \\(process (\\d+)\\)");
        Assert.NotEqual(process, next);
        await playground.TypeAsync("stop 3");
        await playground.PrintsAsync("node 3 is stopped");
        Assert.Equal([Bytes("1"), Bytes("2")], await client.BatchGetAsync([Bytes("before"), Bytes("meanwhile")]));
        Assert.Equal(0, await playground.TerminateAsync());
        Assert.False(IsAlive(next) || IsAlive(paused));
    }

    [Fact]
    public async Task Stores_end_with_a_killed_playground_and_a_single_process_can_open_their_data()
    {
        using var data = new TemporaryDirectory();
        var processes = new List<int>();
        await using (var playground = await StartAsync($"--data \"{data.Path}\""))
        {
            for (var store = 1; store <= 3; store++)
                processes.Add(await ProcessOfAsync(playground, $"node {store} is process (\\d+)"));
            await using var tikv = await TikvClient.ConnectAsync(playground.Endpoint);
            var client = tikv.Raw;
            await client.PutAsync(Bytes("k"), Bytes("v"));
            await playground.KillAsync();
        }

        await Eventually.TrueAsync(
            () => !processes.Exists(IsAlive),
            () => "the end of " + string.Join(", ", processes.Where(IsAlive))
        );
        await using var inOne = await PlaygroundProcess.StartAsync($"--data \"{data.Path}\"");
        await using var later = await TikvClient.ConnectAsync(inOne.Endpoint);
        var reader = later.Raw;
        Assert.Equal(Bytes("v"), await reader.GetAsync(Bytes("k")));
        Assert.Equal(0, await inOne.TerminateAsync());
    }

    [Fact]
    public async Task Playground_reports_why_a_store_cannot_start_and_exits()
    {
        using var data = new TemporaryDirectory();
        File.WriteAllText(data.File("store-3"), "not a directory");
        await using var playground = PlaygroundProcess.Launch($"--data \"{data.Path}\" --processes");
        Assert.Equal(1, await playground.ExitAsync());
        Assert.Matches("node 3 cannot start: .*store-3", playground.Output);
        Assert.DoesNotContain("Remoting", playground.Output, StringComparison.Ordinal);
    }

    private static Task<PlaygroundProcess> StartAsync(string arguments) =>
        PlaygroundProcess.StartAsync($"{arguments} --processes");

    private static async Task<int> ProcessOfAsync(PlaygroundProcess playground, string pattern)
    {
        await Eventually.TrueAsync(
            () => Regex.IsMatch(playground.Output, pattern),
            () => $"\"{pattern}\" in:\n{playground.Output}"
        );
        return int.Parse(Regex.Match(playground.Output, pattern).Groups[1].Value, CultureInfo.InvariantCulture);
    }

    private static bool IsAlive(int process)
    {
        try
        {
            using var found = Process.GetProcessById(process);
            return !found.HasExited;
        }
        catch (ArgumentException)
        {
            return false;
        }
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
