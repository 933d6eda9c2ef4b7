using TiKvActors.Host.Terminal;
using TiKvActors.Storage;

namespace TiKvActors.Host.Playground;

/// <summary>
/// One store of a playground, which can be stopped and started again with its data. Not thread-safe: call one method at
/// a time.
/// </summary>
internal interface IPlaygroundNode
{
    int Number { get; }

    /// <summary>host:port of the actor protocol.</summary>
    string Endpoint { get; }

    bool IsRunning { get; }

    /// <summary>The id of the store's own process; null if the store runs in this process.</summary>
    int? ProcessId { get; }

    /// <exception cref="CommandException">The port or the directory can't be used.</exception>
    /// <exception cref="StorageException">The data directory can't be used.</exception>
    Task StartAsync();

    /// <summary>Completes when the node answers on its client ports, if it has any.</summary>
    Task ClientsServedAsync();

    /// <summary>Describes what the node lacks to be ready; empty if it is ready.</summary>
    Task<string> MissingAsync();

    /// <summary>Stops the store in an orderly way.</summary>
    /// <param name="transfersLeaders">
    /// Whether the store first transfers its leaders to other stores. False if those stop as well.
    /// </param>
    Task StopAsync(bool transfersLeaders = true);
}
