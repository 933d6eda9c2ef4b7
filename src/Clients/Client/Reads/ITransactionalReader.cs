using TiKvActors.Client.Transactions;

namespace TiKvActors.Client;

/// <summary>
/// Reads transactional keys: a transaction, a snapshot, or <see cref="ITikvClient.Transactions"/> for the latest state.
/// </summary>
public interface ITransactionalReader : IKeyReader
{
    /// <summary>
    /// Connects tables and queues with the client. A wrapper returns the handle of the object that it wraps. Their
    /// reads and writes then go to that object directly.
    /// </summary>
    /// <exception cref="InvalidRequestException">An implementation of your own doesn't have one.</exception>
    ReaderHandle Handle =>
        throw new InvalidRequestException(
            $"a table or a queue needs a TikvClient behind the {GetType().Name}: in a wrapper, return the Handle of "
                + "the object that it wraps. In tests, use a TikvTestCluster"
        );
}

/// <summary>Stands for a transaction, a snapshot or a client, through any number of wrappers.</summary>
public sealed class ReaderHandle
{
    internal ReaderHandle(IClientReader reader) => Reader = reader;

    internal IClientReader Reader { get; }

    internal static IClientReader Open(ITransactionalReader reader)
    {
        ArgumentNullException.ThrowIfNull(reader);
        return reader.Handle.Reader;
    }
}
