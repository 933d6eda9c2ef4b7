namespace TiKvActors.Client;

/// <summary>
/// Reads transactional keys: a transaction, a snapshot, or <see cref="ITikvClient.Transactions"/> for the latest state.
/// </summary>
public interface ITransactionalReader : IKeyReader;
