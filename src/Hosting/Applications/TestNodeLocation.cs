using Akka.Configuration;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting.Applications;

/// <summary>The temporary directory and the ports of an application's node in a test.</summary>
internal sealed class TestNodeLocation : IDisposable
{
    private readonly PortReservation _ports = PortReservation.Acquire();
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("tikv-test-");

    /// <summary>
    /// Returns the options of a standalone node in this location. Every address, directory and certificate is replaced,
    /// whether it comes from a property or from HOCON.
    /// </summary>
    public TikvNodeOptions Relocate(TikvNodeOptions options) =>
        options with
        {
            Roles = [TikvRoles.Pd, TikvRoles.Store],
            DataDirectory = Path.Combine(_directory.FullName, "node"),
            Host = NodeOptions.DefaultHost,
            Port = _ports.Port,
            PublicPort = _ports.Port,
            StopWait = TimeSpan.Zero,
            Overrides = ConfigurationFactory.ParseString(
                $$"""
                {{_ports.ClientPorts}}
                tikv.grpc { host = "", advertised-host = "" }
                tikv.grpc { advertised-port = 0, advertised-pd-port = 0, advertised-status-port = 0 }
                tikv.cluster { join = [], join-service = "" }
                tikv.pd.initial-stores = auto
                tikv.tls { certificate-file = "", key-file = "", ca-file = "" }
                akka.remote.dot-netty.tcp { public-hostname = "{{NodeOptions.DefaultHost}}", enable-ssl = off }
                akka.cluster.periodic-tasks-initial-delay = 100ms
                """
            ),
        };

    public void Dispose()
    {
        _ports.Dispose();
        _directory.Delete(recursive: true);
    }
}
