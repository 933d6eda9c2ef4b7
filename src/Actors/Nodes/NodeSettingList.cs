using System.Collections.Concurrent;
using System.Reflection;
using Akka.Configuration;
using Akka.Persistence;
using TiKvActors.Actors.Configuration;
using TiKvActors.Cluster.History;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// Lists a node's settings: all under <c>tikv</c>, and those under <c>akka</c> that differ from Akka's defaults.
/// Internal options appear only if they were set.
/// </summary>
internal static class NodeSettingList
{
    private const int MaxValueLength = 2000;
    private const string Tcp = "akka.remote.dot-netty.tcp";

    /// <summary>The prefixes of settings that may differ between the nodes of a healthy cluster.</summary>
    private static readonly string[] _perNode =
    [
        // Addresses, ports and files.
        $"{Tcp}.hostname",
        $"{Tcp}.port",
        $"{Tcp}.public-",
        $"{Tcp}.dns-use-ipv6",
        $"{Tcp}.ssl.certificate.",
        "tikv.grpc.host",
        "tikv.grpc.port",
        "tikv.grpc.pd-port",
        "tikv.grpc.status-port",
        "tikv.grpc.advertised-",
        "tikv.data-directory",
        "tikv.tls.",
        // Settings that depend on the node's roles, location and machine.
        "akka.cluster.roles",
        "akka.cluster.failure-detector.implementation-class",
        "tikv.store.enabled",
        "tikv.store.labels",
        "tikv.resources.",
        // Only a new cluster uses these, so nodes that were added later have other values.
        "tikv.cluster.join",
        "tikv.pd.initial-stores",
        "tikv.pd.api-version",
        // A node in an application has no management port, and logs as the application does.
        "tikv.management.",
        "akka.loggers",
        "akka.loglevel",
        "akka.stdout-logger-class",
        "tikv.monitoring.log-format",
        // Only such a node has the plugins for an application's persistent actors.
        "akka.persistence.journal.plugin",
        "akka.persistence.journal.tikv.",
        "akka.persistence.query.",
        "akka.persistence.snapshot-store.plugin",
        "akka.persistence.snapshot-store.tikv.",
    ];

    private static readonly ConcurrentDictionary<Assembly, (string Name, string Value)[]> _defaults = new();

    public static IReadOnlyList<NodeSetting> Of(Config config, SettingOrigins origins)
    {
        var ofAkka = AkkaDefaults(assembly => assembly.Split('.') is ["Akka", ..] and not [_, "TestKit", ..]);
        var shown = new SettingRedaction(origins);
        var sources = origins
            .WithDefaults(TikvSettings.Reference())
            .Sources.Select(source => (source.Origin, Values: ConfigValues.Of(source.Config)))
            .ToList();
        return
        [
            .. ConfigValues
                .Of(config)
                .Where(s => !ofAkka.Contains((s.Key, s.Value)))
                .Select(s => new NodeSetting
                {
                    Name = s.Key,
                    Value = ReportTrimmer.Shorten(shown.ValueOf(s.Key, s.Value), MaxValueLength),
                    Origin = sources.Find(source => source.Values.GetValueOrDefault(s.Key) == s.Value).Origin
                        ?? origins.Other,
                    IsPerNode = _perNode.Any(start => s.Key.StartsWith(start, StringComparison.Ordinal)),
                })
                .Where(s => s.Origin != SettingOrigins.Default || !IsInternal(s.Name)),
        ];
    }

    /// <summary>
    /// Returns the defaults of all loaded parts of Akka. Each part adds its own to the configuration when it is first
    /// used, so nodes with different roles have different ones.
    /// </summary>
    /// <param name="isPart">Selects the assemblies by their names.</param>
    public static HashSet<(string Name, string Value)> AkkaDefaults(Func<string, bool> isPart) =>
        [
            // The node's own defaults name settings of Akka.Persistence, even if the node never loads it.
            .. AppDomain
                .CurrentDomain.GetAssemblies()
                .Append(typeof(Eventsourced).Assembly)
                .Where(a => !a.IsDynamic && isPart(a.GetName().Name ?? ""))
                .SelectMany(a => _defaults.GetOrAdd(a, DefaultsIn)),
        ];

    private static bool IsInternal(string name) => name.StartsWith(TikvSettings.InternalPath, StringComparison.Ordinal);

    private static (string Name, string Value)[] DefaultsIn(Assembly assembly) =>
        [
            .. assembly
                .GetManifestResourceNames()
                .Where(name => name.EndsWith(".conf", StringComparison.Ordinal))
                .SelectMany(name => ConfigValues.Of(ConfigurationFactory.FromResource(name, assembly)))
                .Select(setting => (setting.Key, setting.Value)),
        ];
}
