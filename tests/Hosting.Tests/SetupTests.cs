using Akka.Configuration;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting.Tests;

public class SetupTests
{
    [Fact]
    public async Task Node_refuses_a_second_serialization_setup_that_would_replace_the_first()
    {
        var config = new NodeOptions
        {
            Roles = [TikvRoles.Client],
            Join = ["127.0.0.1:2551"],
            Port = 0,
        }.ToConfig();
        var refusal = await Assert.ThrowsAsync<ConfigurationException>(() =>
            TikvNode.StartAsync(config, [TikvHyperion.Allow(typeof(One)), TikvHyperion.Allow(typeof(Other))])
        );
        Assert.Contains("only one SerializationSetup", refusal.Message, StringComparison.Ordinal);
    }

    private sealed record One;

    private sealed record Other;
}
