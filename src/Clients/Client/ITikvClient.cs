namespace TiKvActors.Client;

/// <summary>
/// What an application uses of a <see cref="TikvClient"/>. Depend on this interface to replace the client in tests.
/// </summary>
public interface ITikvClient
{
    /// <summary>Reads and writes raw keys, without transactions.</summary>
    IRawClient Raw { get; }

    /// <summary>Runs transactions. Their keys are separate from the raw keys.</summary>
    ITransactionClient Transactions { get; }

    /// <summary>
    /// Follows the changes of keys until the enumeration is cancelled or disposed of. Once it has started, it outlasts
    /// splits, merges and failures, and waits as long as the cluster is unavailable. A slow caller catches up from the
    /// stores' disks. Needs a cluster of TiKvActors.
    /// </summary>
    /// <exception cref="InvalidRequestException">
    /// The range is empty, or the options contradict each other or the cluster.
    /// </exception>
    /// <exception cref="HistoryLostException">The enumeration would skip changes.</exception>
    /// <exception cref="TikvException">
    /// PD is unavailable when the enumeration begins, or the current values can't be read.
    /// </exception>
    IAsyncEnumerable<WatchUpdate> WatchAsync(
        KeyRange range,
        WatchOptions? options = null,
        CancellationToken cancellationToken = default
    );
}
