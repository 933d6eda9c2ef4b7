using Akka.Actor.Setup;
using Akka.Configuration;
using Akka.Serialization;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Serialization;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Web;

namespace TiKvActors.Node.Lifecycle;

/// <summary>What a node's actor system is created from, and the settings of its client ports.</summary>
internal sealed record NodeConfig(Config Hocon, IReadOnlyList<Setup> Setups, ClientPortSettings Ports)
{
    public const string OneSerializationSetup =
        "Akka keeps only one SerializationSetup: "
        + "list all types in one TikvHyperion.Allow, and other serializers in HOCON";

    private static readonly Config _withTls = ConfigurationFactory.ParseString(
        "akka.remote.dot-netty.tcp.enable-ssl = on"
    );

    /// <summary>Adds what TLS, the client ports and the node's reports need.</summary>
    /// <exception cref="ConfigurationException">
    /// A setting is out of range, or a port would have no TLS where it needs it.
    /// </exception>
    /// <exception cref="IOException">The certificates cannot be read.</exception>
    public static async Task<NodeConfig> CreateAsync(Config config, IEnumerable<Setup> setups)
    {
        try
        {
            return Create(await HostNameResolver.WithAddressFamilyAsync(config).ConfigureAwait(false), setups);
        }
        catch (Exception e) when (e is ArgumentException or FormatException)
        {
            throw new ConfigurationException(e.Message, e);
        }
    }

    private static NodeConfig Create(Config config, IEnumerable<Setup> setups)
    {
        if (setups.OfType<SerializationSetup>().Count() > 1)
            throw new ConfigurationException(OneSerializationSetup);
        var grpc = ClientPortSettings.From(config);
        var directory = config.GetString("tikv.data-directory", "");
        if (config.GetBoolean(PrivateNode.AllowedPath, false) && !DirectoryPeers.Exist(directory))
        {
            config = PrivateNode.Transport.WithFallback(config);
            grpc = grpc with { IsPrivate = true };
        }
        else if (grpc.Tls is { } settings)
        {
            config = _withTls.WithFallback(config);
            // The actor port opens before the node's access control starts.
            var policy = directory.Length > 0 ? new PolicyFile(directory).Read() : null;
            var files = new TlsFiles(settings, grpc.PublicHosts, TimeProvider.System);
            var tls = new ActorTls(files.ReloadIfChanged)
            {
                RequiresServerAuth = policy is { RequiresServerAuth: true },
            };
            setups = [.. setups, tls, tls.ForAkka];
            grpc = grpc with { Common = grpc.Common with { Tls = files } };
        }
        else if (grpc.Enabled)
            PortSecurity.CheckPlaintext(config, grpc.Common.Host, "the client ports (tikv.grpc)");
        var origins = (setups.OfType<SettingOrigins>().LastOrDefault() ?? SettingOrigins.OfApplication)
            .WithDefaults(NodeOptions.Defaults)
            .WithDefaults(_withTls)
            .WithDefaults(PrivateNode.Transport)
            .WithDefaults(ConsoleLogger.TextConfig)
            .WithDefaults(JsonLogger.AkkaConfig);
        setups = [.. setups.Where(setup => setup is not SettingOrigins), origins, new NodeMonitoringData()];
        return new NodeConfig(config, grpc.Enabled ? [.. setups, grpc.Advertised] : [.. setups], grpc);
    }
}
