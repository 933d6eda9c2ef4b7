using System.Globalization;
using Akka.Configuration;
using TiKvActors.Host.Management;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Web;

namespace TiKvActors.Host.Playground;

/// <summary>The addresses at which a playground's stores listen.</summary>
internal static class PlaygroundAddress
{
    public const string Host = "127.0.0.1";
    private const int FirstPort = 2551;
    private static readonly Config _host = ConfigurationFactory.ParseString(
        $"akka.remote.dot-netty.tcp.hostname = {Host}"
    );

    public static int PortOf(int store, int portOffset) => FirstPort + portOffset + store - 1;

    /// <summary>Returns all ports on which a store listens, except the one for management.</summary>
    public static IEnumerable<int> PortsOf(int store, int portOffset)
    {
        var grpc = ClientPortSettings.From(_host).Shifted(portOffset + store - 1);
        return [PortOf(store, portOffset), grpc.PdPort, grpc.StorePort, grpc.StatusPort];
    }

    /// <summary>Returns an error if another program listens on one of the store's loopback ports; else null.</summary>
    public static CommandException? CheckPorts(int store, PlaygroundOptions options)
    {
        List<int> ports = [PortOf(store, options.PortOffset)];
        if (GrpcOf(store, options) is { Enabled: true, Common.Host: Host } grpc)
        {
            ports.AddRange(grpc.StorePort, grpc.StatusPort);
            if (options.MayRunPd(store))
                ports.Add(grpc.PdPort);
        }

        if (ManagementOf(store, options) is { Enabled: true, Host: Host } management)
            ports.Add(management.Port);
        var inUse = ports.Find(port => WebServer.IsPortInUse(Host, port));
        return inUse == 0 ? null : new CommandException(ExitCode.Failed, PortInUseMessage.Of(Host, inUse));
    }

    /// <summary>Returns the port by which others reach the store.</summary>
    public static int PublicPortOf(int store, PlaygroundOptions options) =>
        options.PublicPorts.Count == 0 ? PortOf(store, options.PortOffset) : options.PublicPorts[store - 1];

    /// <summary>Returns the settings as a server has them, with the ports of the stores sequentially.</summary>
    public static ManagementSettings ManagementOf(int store, PlaygroundOptions options)
    {
        var settings = ManagementSettings.From(options.ReadSettings());
        return settings with
        {
            Enabled = settings.Enabled && options.HasManagement,
            Port = settings.Port + options.PortOffset + store - 1,
        };
    }

    /// <inheritdoc cref="ManagementOf"/>
    public static ClientPortSettings GrpcOf(int store, PlaygroundOptions options)
    {
        var settings = ClientPortSettings
            .From(_host.WithFallback(options.ReadSettings()))
            .Shifted(options.PortOffset + store - 1);
        return settings with { Enabled = settings.Enabled && options.HasGrpc };
    }

    /// <summary>Returns the host:port by which others reach the store.</summary>
    public static string Of(int store, PlaygroundOptions options) =>
        string.Create(CultureInfo.InvariantCulture, $"{Host}:{PublicPortOf(store, options)}");
}
