using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>Works with tables by their names, without their classes.</summary>
public static class TikvTables
{
    /// <summary>
    /// Returns the names of the tables that have keys, in the order of their keys. These include tables that are being
    /// dropped, or have lost their definitions. It reads one key of each table.
    /// </summary>
    public static IAsyncEnumerable<string> ListAsync(
        ITransactionalReader reader,
        CancellationToken cancellationToken = default
    ) =>
        StoredTable
            .ListAsync(StoredTable.ReaderOf(reader), KeyRange.All, cancellationToken)
            .Select(table => table.Name);

    /// <summary>
    /// Deletes a table of any size, with its definition, its indexes and its references to other tables. All programs
    /// are refused while this runs, for at least three seconds; a later write creates the table again. After a failure,
    /// call it again.
    /// </summary>
    /// <param name="progress">Gets a report after each transaction, which counts all keys as stale entries.</param>
    /// <returns>False if there was no such table.</returns>
    /// <exception cref="TableDefinitionException">Another table refers to it. Nothing is deleted.</exception>
    public static Task<bool> DropAsync(
        ITransactionClient transactions,
        string name,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) =>
        new DeletionJob(
            new TableJob(transactions, TableSchema.CheckName(name), progress, cancellationToken)
        ).DropAsync();
}
