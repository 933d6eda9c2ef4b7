using Akka.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Management;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Host.Server;

/// <summary>
/// The options of <c>tkv server</c>. Flags win over environment variables, these over files, and these over the
/// defaults.
/// </summary>
internal sealed record ServerOptions
{
    public const int DefaultPort = 2551;

    private const string Tcp = "akka.remote.dot-netty.tcp";
    private const string PortKey = $"{Tcp}.port";
    private const string PublicPortKey = $"{Tcp}.public-port";
    private const string HostKey = $"{Tcp}.hostname";
    private const string DirectoryKey = "tikv.data-directory";

    // The process runs nothing but this node.
    private static readonly SettingSource _defaults = new(
        SettingOrigins.Default,
        ConfigurationFactory.ParseString("tikv.resources.share = 1")
    );

    /// <summary>The configuration files. An earlier file wins over a later one.</summary>
    public IReadOnlyList<string> ConfigFiles { get; init; } = [];

    /// <summary>Single settings as <c>key=value</c>, in HOCON. They win over files.</summary>
    public IReadOnlyList<string> Settings { get; init; } = [];

    /// <summary>The format of the log, text or json; null for the one in the configuration.</summary>
    public string? LogFormat { get; init; }

    /// <summary>The roles, separated by commas.</summary>
    public string? Roles { get; init; }

    public string? DataDirectory { get; init; }

    public string? Site { get; init; }

    public string? ApiMode { get; init; }

    public string? Host { get; init; }

    /// <summary>The host by which clients reach the node; null for the one in the configuration.</summary>
    public string? AdvertisedHost { get; init; }

    public int? Port { get; init; }

    public int PortOffset { get; init; }

    /// <summary>
    /// Whether TiKV's own clients are served. False wins over <c>tikv.grpc.enabled</c>; true leaves it to that setting.
    /// </summary>
    public bool HasGrpc { get; init; } = true;

    /// <summary>Whether ports that other machines reach may have no TLS. True wins over the configuration.</summary>
    public bool AllowsPlaintext { get; init; }

    /// <summary>See <see cref="NodeOptions.Join"/>.</summary>
    public IReadOnlyList<string> Join { get; init; } = [];

    /// <summary>The address of the <see cref="HealthProbeServer"/>; null for none.</summary>
    public (string Host, int Port)? Probes { get; init; }

    /// <summary>The longest time for which a node that is told to stop waits until that is safe.</summary>
    public TimeSpan StopWait { get; init; }

    /// <exception cref="CommandException">A file, a setting or an address is invalid.</exception>
    public NodeOptions ToNode()
    {
        IReadOnlyList<SettingSource> sources =
        [
            .. UserSettings.Sources(FlagsAsSettings().Concat(Settings), ConfigFiles),
            _defaults,
        ];
        var config = UserSettings.Combine(sources);
        var tcp = new SettingsSection(config, Tcp);
        var given = Port ?? (config.HasPath(PortKey) ? tcp.WholeNumber("port") : DefaultPort);
        var host = Host ?? (config.HasPath(HostKey) ? config.GetString(HostKey) : NodeOptions.DefaultHost);
        int? publicPort = config.HasPath(PublicPortKey) ? tcp.WholeNumber("public-port") + PortOffset : null;
        var roles = RolesIn(config);
        var directory = roles.Contains(NodeRoles.Client)
            ? null
            : Path.GetFullPath(
                DataDirectory ?? (config.HasPath(DirectoryKey) ? config.GetString(DirectoryKey) : "data")
            );
        return new NodeOptions
        {
            Roles = roles,
            DataDirectory = directory,
            Host = host,
            Port = given + PortOffset,
            PublicPort = publicPort,
            Join = Join,
            Site = Site,
            ApiMode = ApiMode,
            ServesClients = HasGrpc ? null : false,
            ClientPortOffset = PortOffset,
            AdvertisedHost = AdvertisedHost,
            Config = config,
            Setups = { UserSettings.OriginsOf(sources) },
        };
    }

    public ManagementSettings Management(NodeOptions node)
    {
        var settings = ManagementSettings.From(node.Config ?? Config.Empty);
        return settings with { Port = settings.Port + PortOffset };
    }

    private IEnumerable<string> FlagsAsSettings()
    {
        if (AllowsPlaintext)
            yield return "tikv.allow-plaintext=on";
        if (LogFormat is not null)
            yield return $"tikv.monitoring.log-format={LogFormat}";
    }

    private IReadOnlyCollection<string> RolesIn(Config config)
    {
        if (Roles is not null)
            return Roles.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        return config.HasPath("akka.cluster.roles")
            ? [.. config.GetStringList("akka.cluster.roles")]
            : new NodeOptions().Roles;
    }
}
