using System.CommandLine;
using System.Net;
using TiKvActors.Host.Commands;

namespace TiKvActors.Host.Tests.Server;

/// <summary>Tests the options of <c>tkv server</c> that Kubernetes and systemd use.</summary>
public sealed class SupervisedServerTests(ITestOutputHelper print)
{
    [Theory]
    [InlineData("--probes=8559", "must be host:port")]
    [InlineData("--stop-wait=10", "must be a duration")]
    [InlineData("--stop-wait=99d", "at most 1d")]
    public async Task Wrong_option_is_refused(string option, string message)
    {
        using var error = new StringWriter();
        Assert.Equal(2, await Tkv.RunAsync(["server", option], new InvocationConfiguration { Error = error }));
        Assert.Contains(message, error.ToString());
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Port_for_probes_shows_only_statuses_and_a_single_node_stops_without_waiting()
    {
        await using var server = new ServerCluster(1, print) { Settings = "--api v1", HasManagement = true };
        await server.Launch(0, "--probes 127.0.0.1:8559 --stop-wait 1h").ReadyAsync();
        using var http = new HttpClient
        {
            BaseAddress = new Uri($"http://127.0.0.1:{Ports.Management + server.PortOffset + 1}"),
        };
        Assert.Equal(("", ""), (await http.GetStringAsync("/alive"), await http.GetStringAsync("/ready")));
        foreach (var page in new[] { "/", "/config", "/metrics", "/safe-to-stop" })
            Assert.Equal(HttpStatusCode.NotFound, (await http.GetAsync(page)).StatusCode);
        Assert.Equal(0, await server[0].TerminateAsync());
    }
}
