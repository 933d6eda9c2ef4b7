using Akka.Configuration;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Configuration;

/// <summary>Reads the settings by which a node finds its cluster.</summary>
internal static class JoinConfig
{
    public const string ListPath = "tikv.cluster.join";
    public const string ServicePath = "tikv.cluster.join-service";

    private const string Tcp = "akka.remote.dot-netty.tcp";
    private const string Localhost = "localhost";
    private const string Loopback = "127.0.0.1";

    /// <exception cref="ConfigurationException">
    /// An address is malformed, or the settings don't fit together.
    /// </exception>
    public static JoinSettings Read(Config system)
    {
        var config = TikvSettings.Section(system);
        var publicHost = system.GetString($"{Tcp}.public-hostname", "");
        var publicPort = system.GetInt($"{Tcp}.public-port", 0);
        var host = publicHost.Length > 0 ? publicHost : system.GetString($"{Tcp}.hostname", "");
        var port = publicPort > 0 ? publicPort : system.GetInt($"{Tcp}.port", 0);
        var keepsData = config.Text("data-directory").Length > 0;
        var settings = new JoinSettings(NetworkAddress.Join(host, port), Parse(config.List("cluster.join"), host))
        {
            Service = config.Text("cluster.join-service") is { Length: > 0 } service ? service : null,
            InitialStores = config.IsAuto("pd.initial-stores") ? null : config.Count("pd.initial-stores"),
            WantedMembers = config.Count("pd.max-replicas"),
            MayRunPd = keepsData && system.GetStringList("akka.cluster.roles", []).Contains(PdSingleton.Role),
            HasStore = keepsData && config.Switch("store.enabled"),
        };
        if (settings is { Service: not null, Addresses.Count: > 0 })
            throw new ConfigurationException(
                $"{JoinSettings.Option} and JoinService are mutually exclusive: set only one"
            );
        if (settings.Service is not null && !system.HasPath("akka.discovery.method"))
            throw new ConfigurationException($"JoinService ({ServicePath}) needs the setting akka.discovery.method");
        return settings;
    }

    /// <summary>Returns a join list as nodes compare it, without duplicates.</summary>
    /// <param name="list">Each is host:port. A prefix up to an @, as in <c>akka.tcp://tikv@</c>, is ignored.</param>
    /// <param name="host">
    /// The node's own host. If it is a name of the loopback address, entries on loopback get the same name.
    /// </param>
    /// <exception cref="ConfigurationException">An address is malformed.</exception>
    public static IReadOnlyList<string> Parse(IEnumerable<string> list, string host) =>
        [.. list.Select(entry => Parse(entry, host)).Distinct()];

    private static string Parse(string entry, string host)
    {
        var (name, port) = NetworkAddress.Split(entry[(entry.LastIndexOf('@') + 1)..].TrimEnd('/'))
            ?? throw new ConfigurationException($"{JoinSettings.Option} has \"{entry}\", which is not host:port");
        var isLoopback = name is Localhost or Loopback && host is Localhost or Loopback;
        return NetworkAddress.Join(isLoopback ? host : name, port);
    }
}
