using System.CommandLine;
using TiKvActors.Host.Commands;

namespace TiKvActors.Host.Tests.Commands;

[Collection<SharedPlayground>]
public sealed class InterruptionTests(SharedPlayground cluster)
{
    [Theory]
    [InlineData("watch never-written --progress", 0)]
    [InlineData("watch never-written --progress --limit 1", 1)]
    [InlineData("ctl top --json", 0)]
    [InlineData("ctl top --json --count 1000", 1)]
    public async Task Interruption_is_a_failure_if_the_command_was_to_end_by_itself(string command, int exitCode)
    {
        using var interruption = new CancellationTokenSource();
        await using var output = new InterruptingWriter(interruption);
        var io = new InvocationConfiguration { Output = output, Error = TextWriter.Null };

        Assert.Equal(
            exitCode,
            await Tkv.RunAsync([.. command.Split(' '), "--endpoint", cluster.Endpoint], io, interruption.Token)
        );
    }

    /// <summary>Interrupts a command at its first output.</summary>
    private sealed class InterruptingWriter(CancellationTokenSource interruption) : TextWriter
    {
        public override System.Text.Encoding Encoding => System.Text.Encoding.UTF8;

        public override void Write(char value) => interruption.Cancel();
    }
}
