using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Host.Tests.Playground;

/// <summary>
/// Tests the playground as a separate process: when it is killed or terminated, when one of its stores is stopped, and
/// when it can't start.
/// </summary>
public class PlaygroundTests
{
    [Fact]
    public async Task Every_acknowledged_write_survives_a_kill_under_load()
    {
        using var data = new TemporaryDirectory();
        var offset = Ports.FreeOffset();
        var acknowledged = new ConcurrentDictionary<string, int>();
        var attempted = new ConcurrentDictionary<string, int>();
        for (var round = 0; round < Tier.Count(1, full: 3); round++)
        {
            await using var playground = await PlaygroundProcess.StartAsync($"--data \"{data.Path}\"", offset);
            await using var tikv = await TikvClient.ConnectAsync(
                playground.Endpoint,
                new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(20) }
            );
            var client = tikv.Raw;
            await EveryAcknowledgedWriteIsThere(client, acknowledged, attempted);
            using var stop = new CancellationTokenSource();
            var writers = Enumerable
                .Range(0, 32)
                .Select(w => WriteAsync(client, $"writer{w:D2}", acknowledged, attempted, stop.Token))
                .ToArray();
            var target = acknowledged.Values.Sum() + 2_000;
            await Eventually.TrueAsync(
                () => acknowledged.Values.Sum() >= target,
                () => $"{target} writes, so far {acknowledged.Values.Sum()}"
            );
            await playground.KillAsync();
            await stop.CancelAsync();
            await Task.WhenAll(writers);
        }

        await using var last = await PlaygroundProcess.StartAsync($"--data \"{data.Path}\"", offset);
        await using var later = await TikvClient.ConnectAsync(last.Endpoint);
        var reader = later.Raw;
        await EveryAcknowledgedWriteIsThere(reader, acknowledged, attempted);
        Assert.Equal(0, await last.TerminateAsync());
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Store_can_be_stopped_and_started_during_reads_and_writes()
    {
        await using var playground = await PlaygroundProcess.StartAsync("--ephemeral");
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoint);
        var client = tikv.Raw;
        using var http = new HttpClient();
        var second = $"http://127.0.0.1:{8559 + playground.PortOffset}";
        await playground.PrintsAsync($"also on ports {8559 + playground.PortOffset}, ");
        Assert.Contains(
            "\"ready\":true",
            await http.GetStringAsync(new Uri($"{second}/ready")),
            StringComparison.Ordinal
        );
        await playground.TypeAsync("stop 2");
        await playground.PrintsAsync("node 2 is stopped");
        await Assert.ThrowsAsync<HttpRequestException>(() => http.GetStringAsync(new Uri($"{second}/alive")));
        for (var i = 0; i < 100; i++)
            await client.PutAsync(Bytes($"key{i}"), Bytes($"value{i}"));
        await playground.TypeAsync("start 2");
        await playground.PrintsAsync("node 2 is running");
        await playground.TypeAsync("stop 3");
        await playground.PrintsAsync("node 3 is stopped");
        for (var i = 0; i < 100; i++)
            Assert.Equal(Bytes($"value{i}"), await client.GetAsync(Bytes($"key{i}")));
        Assert.Equal(0, await playground.TerminateAsync());
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(2552, "--ephemeral")]
    [InlineData(8559, "--ephemeral")]
    [InlineData(2380, "--ephemeral --processes")]
    [InlineData(20161, "--ephemeral --processes")]
    public async Task Port_in_use_is_named_and_nothing_else_is_printed(int port, string arguments)
    {
        var offset = Ports.FreeOffset();
        using var occupant = new TcpListener(IPAddress.Loopback, port + offset);
        occupant.Start();
        await using var playground = PlaygroundProcess.Launch(arguments, offset);
        Assert.Equal(1, await playground.ExitAsync());
        Assert.Matches(
            $@"^tkv: node 2 cannot start: port {port + offset} on 127.0.0.1 is in use.*\na new cluster needs.*\s*$",
            playground.Output
        );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Data_directory_in_use_or_of_another_API_mode_is_refused()
    {
        using var data = new TemporaryDirectory();
        var offset = Ports.FreeOffset();
        await using (var first = await PlaygroundProcess.StartAsync($"--data \"{data.Path}\" --api v1", offset))
        {
            await using var second = PlaygroundProcess.Launch($"--data \"{data.Path}\"");
            Assert.Equal(1, await second.ExitAsync());
            Assert.Contains("store-1 is in use", second.Output, StringComparison.Ordinal);
            Assert.Equal(0, await first.TerminateAsync());
        }

        await using (var other = PlaygroundProcess.Launch($"--data \"{data.Path}\" --api v2", offset))
        {
            Assert.Equal(1, await other.ExitAsync());
            Assert.Contains("v1", other.Output, StringComparison.Ordinal);
        }

        await using var same = await PlaygroundProcess.StartAsync($"--data \"{data.Path}\"", offset);
        Assert.Equal(0, await same.TerminateAsync());
    }

    /// <summary>
    /// Writes increasing numbers to one key. The stored value must be the last acknowledged one, or that of a later
    /// attempt.
    /// </summary>
    private static async Task WriteAsync(
        IRawClient client,
        string key,
        ConcurrentDictionary<string, int> acknowledged,
        ConcurrentDictionary<string, int> attempted,
        CancellationToken stop
    )
    {
        for (var value = attempted.GetValueOrDefault(key) + 1; !stop.IsCancellationRequested; value++)
        {
            attempted[key] = value;
            try
            {
                await client.PutAsync(Bytes(key), Bytes($"{value}"), null, stop);
                acknowledged[key] = value;
            }
            catch (Exception e) when (e is TikvException or OperationCanceledException)
            {
                return;
            }
        }
    }

    private static async Task EveryAcknowledgedWriteIsThere(
        IRawClient client,
        ConcurrentDictionary<string, int> acknowledged,
        ConcurrentDictionary<string, int> attempted
    )
    {
        foreach (var (key, last) in acknowledged)
        {
            var stored = await client.GetAsync(Bytes(key));
            Assert.True(stored != null, $"{key} is lost, acknowledged was {last}");
            Assert.InRange(int.Parse(Encoding.UTF8.GetString(stored)), last, attempted[key]);
        }
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
