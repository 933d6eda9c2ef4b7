using System.Net;
using System.Net.Sockets;

namespace TiKvActors.Host.Tests.Playground;

/// <summary>Tests what the playground says when it can't start.</summary>
public class PlaygroundTests
{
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
}
