using System.Text.RegularExpressions;
using Akka.Actor;
using TiKvActors.Actors.Configuration;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// Decides which values of a node's settings may be shown. Plugins and applications keep secrets under any name, so a
/// value is hidden unless it is known to be harmless. Immutable.
/// </summary>
internal sealed partial class SettingRedaction(SettingOrigins origins)
{
    private const string Hidden = "(not shown)";

    /// <summary>The only setting under <c>tikv</c> that may contain a credential.</summary>
    private const string CollectorUrl = "tikv.monitoring.otlp-endpoint";

    /// <summary>The assemblies of Akka itself. The defaults of a plugin may include a password.</summary>
    private static readonly string[] _partsOfAkka =
    [
        "Akka",
        "Akka.Cluster",
        "Akka.Cluster.Sharding",
        "Akka.Cluster.Tools",
        "Akka.Coordination",
        "Akka.DistributedData",
        "Akka.Persistence",
        "Akka.Remote",
        "Akka.Streams",
    ];

    private static readonly string[] _harmlessTexts =
    [
        "akka.actor.provider",
        "akka.loggers",
        "akka.loglevel",
        "akka.stdout-loglevel",
        "akka.stdout-logger-class",
        "akka.cluster.roles",
        "akka.cluster.failure-detector.implementation-class",
        "akka.cluster.split-brain-resolver.active-strategy",
        "akka.remote.dot-netty.tcp.hostname",
        "akka.remote.dot-netty.tcp.public-hostname",
        "akka.remote.dot-netty.tcp.applied-adapters",
    ];

    private readonly ILookup<string, string> _defaults = origins
        .WithDefaults(TikvSettings.Reference())
        .Defaults.SelectMany(ConfigValues.Of)
        .Select(setting => (Name: setting.Key, setting.Value))
        .Concat(NodeSettingList.AkkaDefaults(assembly => _partsOfAkka.Contains(assembly)))
        .ToLookup(setting => setting.Name, setting => setting.Value);

    /// <summary>Returns all settings of a node under <c>akka</c> and <c>tikv</c>, as they may be shown.</summary>
    public static IEnumerable<(string Name, string Value)> Of(ActorSystem system)
    {
        var shown = new SettingRedaction(SettingOrigins.Of(system));
        return ConfigValues
            .Of(system.Settings.Config)
            .Select(setting => (setting.Key, shown.ValueOf(setting.Key, setting.Value)));
    }

    internal string ValueOf(string name, string value) => IsHarmless(name, value) ? value : Hidden;

    private bool IsHarmless(string name, string value)
    {
        var defaults = _defaults[name];
        if (defaults.Contains(value) || _harmlessTexts.Contains(name))
            return true;
        if (name.StartsWith("tikv.", StringComparison.Ordinal))
            return defaults.Any() && name != CollectorUrl;
        return Quantity().IsMatch(value) && defaults.Any(Quantity().IsMatch);
    }

    /// <summary>Matches a switch, or a number with an optional unit.</summary>
    [GeneratedRegex(@"^(on|off|true|false|yes|no|infinite|-?[\d.]+ ?[A-Za-z]*)$")]
    private static partial Regex Quantity();
}
