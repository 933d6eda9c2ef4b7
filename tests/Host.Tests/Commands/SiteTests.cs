using System.Diagnostics;
using System.Text.Json;
using TiKvActors.Client;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>Follows docs/operating/sites.md on a playground.</summary>
public sealed class SiteTests
{
    [Theory]
    [InlineData("--sites a=2,b", "--sites b: must be")]
    [InlineData("--sites a=1,a=2", "name each site once")]
    [InlineData("--sites a=1,b=2 --delay a-c=3ms", "two of the sites a, b")]
    [InlineData("--delay a-b=3ms", "need --sites")]
    [InlineData("--sites a=3 --stores 3", "cannot be used with --stores")]
    public async Task Playground_refuses_wrong_sites(string arguments, string reason)
    {
        var (exitCode, _, error) = await TryAsync($"playground --ephemeral {arguments}");
        Assert.Equal(2, exitCode);
        Assert.Contains(reason, error);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Leaders_and_PD_leave_a_site_that_is_cut_off_return_to_it_and_move_on_request()
    {
        using var directory = new TemporaryDirectory();
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--data {directory.Path} --sites a=2,b=2,c=1 --delay a-b=30ms,a-c=80ms,b-c=80ms"
        );
        var inB = playground.Endpoints.Split(',')[1];
        await using var tikv = await TikvClient.ConnectAsync(inB);
        await IsAsync("PD in a, leaders in a, survives site a");
        await tikv.Transactions.RunAsync(t => t.PutAsync("key", "before"));
        for (var i = 0; i < 20; i++)
        {
            var watch = Stopwatch.StartNew();
            await tikv.Raw.PutAsync("key", "before");
            Assert.True(watch.ElapsedMilliseconds >= 28, "a write waits for another site");
        }

        await playground.TypeAsync("cut a");
        await IsAsync("PD in b, leaders in b");
        Assert.Equal("before"u8.ToArray(), await tikv.Raw.GetAsync("key"));
        Assert.Equal("before"u8.ToArray(), await tikv.Transactions.RunAsync(t => t.GetAsync("key")));
        Assert.Contains("none of its stores responds", (await TryAsync($"ctl site move a --endpoint {inB}")).Error);
        await playground.TypeAsync("heal a");
        await IsAsync("PD in a, leaders in a, survives site a");

        await RunAsync("site move b");
        await IsAsync("PD in b, leaders in b, survives site a");
        await RunAsync("keyspace create orders");
        await RunAsync("site set c a b --voters 3 --keyspace orders");
        await IsAsync("PD in b, leaders in b c, survives site a");
        await RunAsync("site remove --keyspace orders");
        await IsAsync("PD in b, leaders in b, survives site a");
        await RunAsync("placement set lone --start x --end y --count 1");
        var missed = await TryAsync($"ctl site set b a c --endpoint {inB}");
        Assert.Equal(1, missed.ExitCode);
        Assert.Contains("The goal is not met", missed.Error);
        await RunAsync("site show");
        Assert.Equal(0, await playground.TerminateAsync());
        Assert.Contains(
            "was created with --sites a=2,b=2,c=1",
            (await TryAsync($"playground --data {directory.Path}")).Error
        );

        async Task RunAsync(string command)
        {
            var (exitCode, _, error) = await TryAsync($"ctl {command} --endpoint {inB}");
            Assert.True(exitCode == 0, error);
        }

        Task IsAsync(string expected)
        {
            var found = "";
            return Eventually.TrueAsync(
                async () => (found = await DescribeAsync(inB)) == expected,
                () => $"{found}\n{playground.Output}"
            );
        }
    }

    private static async Task<string> DescribeAsync(string endpoint)
    {
        var (exitCode, output, error) = await TryAsync($"ctl site show --json --endpoint {endpoint}");
        if (exitCode != 0)
            return error;
        var shown = JsonElement.Parse(output);
        var leading = shown
            .GetProperty("sites")
            .EnumerateObject()
            .Where(site => site.Value.GetProperty("leaders").GetInt32() > 0);
        return $"PD in {shown.GetProperty("pd")}, leaders in {string.Join(' ', leading.Select(site => site.Name))}"
            + (
                shown.GetProperty("survives").TryGetProperty("site a", out var survives) && survives.GetBoolean()
                    ? ", survives site a"
                    : ""
            );
    }

    private static Task<(int ExitCode, string Output, string Error)> TryAsync(string command) =>
        Programs.TryTkvAsync(command.Split(' '));
}
