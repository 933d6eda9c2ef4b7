using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Host.Tests.Playground;

/// <summary>Tests a store in a separate process, which reads commands from its standard input.</summary>
[Trait("Tier", "Full")]
public class NodeProcessTests
{
    [Fact]
    public async Task Node_process_answers_the_next_command_after_a_refused_one()
    {
        using var directory = new TemporaryDirectory();
        await using var cluster = await ProcessCluster.StartAsync(
            ProcessCluster.Options(directory.Path, 1),
            _ => { },
            CancellationToken.None
        );
        var node = cluster.Nodes[0];
        for (var i = 0; i < 2; i++)
        {
            var refusal = await Assert.ThrowsAsync<CommandException>(() => node.AskAsync("transfer 4711 1"));
            Assert.Contains("4711", refusal.Message);
            Assert.Contains("@", await node.AskAsync("checksums"));
        }

        Assert.Contains(
            "no such command",
            (await Assert.ThrowsAsync<CommandException>(() => node.AskAsync("dance"))).Message
        );
        await node.KillAsync();
        Assert.Contains(
            "is not running",
            (await Assert.ThrowsAsync<CommandException>(() => node.AskAsync("checksums"))).Message
        );
        await node.StartAsync();
        Assert.Contains("@", await node.AskAsync("checksums"));
    }
}
