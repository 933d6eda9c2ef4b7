using Akka.Cluster.Hosting;
using Akka.Hosting;
using Akka.Management;
using Akka.Management.Cluster.Bootstrap;
using Akka.Remote.Hosting;
using Microsoft.Extensions.Hosting;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>
/// A node beside Akka.Management's bootstrap, as docs/coding/instances.md shows it. It is only compiled: the
/// bootstrap's web server doesn't start with Ceen.Httpd 0.9.10. <see cref="JoinTests"/> runs the node's part.
/// </summary>
internal static class BootstrapExample
{
    public static void Add(
        HostApplicationBuilder builder,
        string discovery,
        string host,
        int remotingPort,
        int managementPort,
        int instances
    )
    {
        // begin
        builder.Services.AddAkka("shop", akka => akka.AddHocon(discovery, HoconAddMode.Prepend)
                .WithRemoting(host, remotingPort)
                .WithClustering()
                .WithAkkaManagement(host, managementPort)
                .WithClusterBootstrap(serviceName: "shop", requiredContactPoints: instances)
                .WithTikv(builder.Configuration.GetSection("Tikv"), node =>
                {
                    node.Host = host;
                    node.Settings = discovery;
                    node.JoinService = "shop-tikv";
                    node.InitialStores = instances;
                }));
        // end
    }
}
