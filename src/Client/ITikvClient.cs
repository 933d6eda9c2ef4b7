namespace TiKvActors.Client;

/// <summary>What an application uses of a <see cref="TikvClient"/>. Depend on this interface to replace the client in tests.</summary>
public interface ITikvClient
{
    /// <summary>Reads and writes raw keys, without transactions.</summary>
    IRawClient Raw { get; }

    /// <summary>Runs transactions, with snapshot isolation. Their keys are separate from the raw keys.</summary>
    ITransactionClient Transactions { get; }
}
