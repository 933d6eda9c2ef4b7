namespace TiKvActors.Client;

/// <summary>
/// Identifies a state of a transaction's writes, to which <see cref="ITransaction.RollBackTo"/> can return.
/// </summary>
public sealed class Savepoint;
