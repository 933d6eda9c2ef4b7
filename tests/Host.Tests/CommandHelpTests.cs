using System.CommandLine;
using TiKvActors.Host.Commands;

namespace TiKvActors.Host.Tests;

public sealed class CommandHelpTests
{
    [Theory]
    [InlineData(
        "--help",
        @"\nRead and write:\n  raw +Read and write raw keys\n"
            + @"  txn .+\n  table .+\n  queue .+\n  journal .+\n  watch .+\n\n"
    )]
    [InlineData("ctl -h", @"\nMonitor:\n  top .+\n  diagnose (.*\n)+  --timeout <SECONDS> .+ \[default: 20\]\n")]
    [InlineData("ctl config --help", @"tkv ctl config <command>.+\n\nCommands:\n  show .+\n  set .+\n")]
    [InlineData("raw put --help", @"Arguments:\s+<KEY>")]
    public async Task Help_lists_subcommands_one_a_line_or_else_the_arguments(string line, string pattern)
    {
        var output = new StringWriter();
        Assert.Equal(0, await Tkv.RunAsync(line.Split(' '), new InvocationConfiguration { Output = output }));
        Assert.Matches(pattern, output.ToString());
        Assert.DoesNotContain("playground-node", output.ToString());
    }
}
