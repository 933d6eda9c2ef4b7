using System.CommandLine;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Servers;

/// <summary>The options that spread a cluster on this machine over simulated sites.</summary>
internal sealed class SiteFlags
{
    private readonly Option<string?> _sites = new("--sites")
    {
        Description = "Simulate sites with these numbers of nodes; the first site is the primary one",
        HelpName = "a=2,b=2,c=1",
    };

    private readonly Option<string?> _delay = new("--delay")
    {
        Description = "Round trips between the sites (default: none)",
        HelpName = "a-b=30ms,...",
    };

    private readonly Option<string?> _jitter = new("--jitter")
    {
        Description = "Let the round trips vary by up to this much either way (default: 0ms)",
        HelpName = "20ms",
    };

    public void AddTo(Command command)
    {
        command.Add(_sites);
        command.Add(_delay);
        command.Add(_jitter);
    }

    /// <returns>Null without <c>--sites</c>.</returns>
    /// <exception cref="CommandException">An option is not valid.</exception>
    public SiteLayout? Read(ParseResult parsed) =>
        (parsed.GetValue(_sites), parsed.GetValue(_delay), parsed.GetValue(_jitter)) switch
        {
            (null, null, null) => null,
            (null, _, _) => throw new CommandException(ExitCode.BadUsage, "--delay and --jitter need --sites"),
            var (sites, delay, jitter) => new SiteLayout(sites, delay, jitter),
        };
}
