using Akka.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Playground;

/// <summary>The options of <c>tkv playground</c>.</summary>
internal sealed record PlaygroundOptions
{
    public required int Stores { get; init; }

    /// <summary>How many nodes are the first members of the meta group, counted from the first one.</summary>
    public required int Pds { get; init; }

    /// <summary>Returns how many nodes may run PD by default.</summary>
    public static int PdsOf(int stores) => Math.Min(stores, 3);

    /// <summary>
    /// Returns whether a node has the role pd. The demo's other nodes stand by, so that any store can be removed. They
    /// would join a group of fewer than three members at once.
    /// </summary>
    public bool MayRunPd(int number) => number <= Pds || (IsDemo && Pds >= 3);

    /// <summary>Returns how many replicas a region has.</summary>
    public static int ReplicasOf(int stores) => Math.Min(stores, 3);

    /// <summary>Null for a temporary directory, which is removed at the end.</summary>
    public required string? DataDirectory { get; init; }

    /// <summary>Null for the mode of the existing data, or v2 if there is none.</summary>
    public required string? ApiMode { get; init; }

    public required int PortOffset { get; init; }

    /// <summary>
    /// The port by which others reach each store, if they connect through a relay. Empty if they connect to the store's
    /// own port.
    /// </summary>
    public IReadOnlyList<int> PublicPorts { get; init; } = [];

    /// <summary>Null if the nodes have no sites.</summary>
    public SiteLayout? Sites { get; init; }

    /// <summary>A HOCON file with settings for every store; null for none.</summary>
    public string? ConfigFile { get; init; }

    /// <summary>Single settings for every store as <c>key=value</c>. They win over the file.</summary>
    public IReadOnlyList<string> Settings { get; init; } = [];

    /// <summary>Whether the playground creates certificates, and uses them on all ports.</summary>
    public bool CreatesCertificates { get; init; }

    /// <summary>Whether the playground runs its own small load, on small regions.</summary>
    public bool IsDemo { get; init; }

    /// <summary>The path of a <c>tidb-server</c> to run beside the cluster; null for none.</summary>
    public string? TidbProgram { get; init; }

    /// <summary>Returns the user's settings, and the playground's own as their fallback.</summary>
    /// <exception cref="CommandException">A setting or the file is invalid.</exception>
    internal Config ReadSettings() => UserSettings.Combine(ReadSources());

    /// <inheritdoc cref="ReadSettings"/>
    internal IReadOnlyList<SettingSource> ReadSources() =>
        [
            .. UserSettings.Sources(Settings, ConfigFile is null ? [] : [ConfigFile]),
            new(SettingOrigins.CommandLine, IsDemo ? DemoWorkload.Settings : Config.Empty),
            new(SettingOrigins.Default, ConfigurationFactory.ParseString("tikv.management.allow-changes = on")),
        ];

    /// <summary>Whether each node has a management port, as a server has, unless its settings turn that off.</summary>
    public bool HasManagement { get; init; } = true;

    /// <summary>Whether TiKV's own clients are served, unless the settings turn that off.</summary>
    public bool HasGrpc { get; init; } = true;

    /// <summary>Whether each store runs in its own process.</summary>
    public bool Processes { get; init; }
}
