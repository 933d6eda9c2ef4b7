using Microsoft.Extensions.Logging;

namespace TiKvActors.Hosting;

/// <summary>The options of a <see cref="TikvTestCluster"/>. Not thread-safe.</summary>
public sealed record TikvTestClusterOptions
{
    /// <summary>The number of nodes, 1 by default. Each has a store, and the first three may run PD.</summary>
    public int Nodes { get; set; } = 1;

    /// <summary>
    /// The names of the keyspaces that are created at the start, besides the default one. They need API mode v2.
    /// </summary>
    public IReadOnlyList<string> Keyspaces { get; set; } = [];

    /// <summary>
    /// Changes the options of each node before it starts, for example its API mode, settings or entities. Its
    /// directory, ports and members are already set.
    /// </summary>
    public Action<TikvNodeOptions>? ConfigureNode { get; set; }

    /// <summary>The loggers of the nodes and of the client. Null: nothing is logged.</summary>
    public ILoggerFactory? LoggerFactory { get; set; }
}
