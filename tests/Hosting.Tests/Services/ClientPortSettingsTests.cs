using Akka.Configuration;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting.Tests.Services;

public sealed class ClientPortSettingsTests
{
    /// <summary>The node's port offset is 1.</summary>
    [Theory]
    [InlineData("", "node:2380 node:20161 node:20181")]
    [InlineData("tikv.grpc.host = 0.0.0.0", "node:2380 node:20161 node:20181")]
    [InlineData("tikv.grpc.host = 10.0.0.7", "10.0.0.7:2380 10.0.0.7:20161 10.0.0.7:20181")]
    [InlineData("akka.remote.dot-netty.tcp.public-hostname = outside", "outside:2380 outside:20161 outside:20181")]
    [InlineData("tikv.grpc { advertised-host = db, advertised-port = 30160 }", "db:2380 db:30161 db:20181")]
    [InlineData(
        "tikv.grpc { pd-port = 1000, advertised-pd-port = 2000, advertised-status-port = 3000 }",
        "node:2001 node:20161 node:3001"
    )]
    public void Advertised_addresses_default_to_those_that_the_ports_listen_on(string settings, string told)
    {
        var node = new NodeOptions
        {
            Host = "node",
            ClientPortOffset = 1,
            DataDirectory = "data",
            Config = ConfigurationFactory.ParseString(settings),
        };
        var advertised = ClientPortSettings.From(node.ToConfig()).Advertised;
        Assert.Equal(told, $"{advertised.Pd} {advertised.Store} {advertised.Status}");
    }

    [Theory]
    [InlineData("akka.remote.dot-netty.tcp { hostname = 10.0.0.7, public-hostname = outside }", "10.0.0.7")]
    [InlineData("akka.remote.dot-netty.tcp.hostname = \"\"", "0.0.0.0")]
    [InlineData("tikv.grpc.host = 10.0.0.8", "10.0.0.8")]
    public void Ports_listen_on_the_host_of_the_actor_protocol_by_default(string settings, string host) =>
        Assert.Equal(host, ClientPortSettings.From(ConfigurationFactory.ParseString(settings)).Common.Host);

    [Fact]
    public void Invalid_advertised_port_is_refused()
    {
        var refusal = Assert.Throws<ConfigurationException>(() =>
            ClientPortSettings.From(ConfigurationFactory.ParseString("tikv.grpc.advertised-pd-port = 65536"))
        );
        Assert.Contains("tikv.grpc.advertised-pd-port = 65536", refusal.Message, StringComparison.Ordinal);
    }
}
