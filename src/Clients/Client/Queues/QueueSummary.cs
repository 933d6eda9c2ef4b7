using System.Globalization;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>What the command line and the console show about a queue.</summary>
/// <param name="Status">Null if the queue cannot be read.</param>
/// <param name="Problem">What an operator should know about it; null if nothing.</param>
internal sealed record QueueSummary(string Name, QueueStatus? Status, string? Problem)
{
    public static string TextOf(long jobs) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{(jobs == QueueReader.MaxCountedJobs ? "at least " : "")}{jobs:N0}"
        );

    /// <param name="status">From <see cref="QueueStatus.AsListed"/>.</param>
    public static string TextOfRunning(QueueStatus status) =>
        TextOf(status.Running) + (status.Abandoned > 0 ? $" ({TextOf(status.Abandoned)} without a worker)" : "");

    /// <summary>Returns the queues that have keys in a snapshot or a backup. It reads one key of each.</summary>
    public static IAsyncEnumerable<QueueStore> FindAllAsync(FirstPairReader readFirst, CancellationToken cancellation)
    {
        // A name ends with a zero byte.
        TikvBytes first = TableKeys.DefinitionOf(QueueTable.Prefix);
        return StoredTable
            .ListAsync(readFirst, KeyRange.Prefix((TikvBytes)first.Span[..^1].ToArray()), cancellation)
            .Where(table => table.Definition is not { IsDropping: true })
            .Select(table => table.Name[QueueTable.Prefix.Length..])
            .Where(QueueStore.IsName)
            .Select(name => new QueueStore(name));
    }

    /// <returns>Null if there is no such queue.</returns>
    public static async Task<QueueStore?> FindAsync(IKeyReader reader, string name, CancellationToken cancellation) =>
        await StoredTable.FindAsync(reader, QueueTable.Prefix + name, cancellation).ConfigureAwait(false) is not null
        && QueueStore.IsName(name)
            ? new QueueStore(name)
            : null;

    public static async Task<List<QueueSummary>> ListAsync(
        ITransactionClient transactions,
        CancellationToken cancellation,
        int maxCountedJobs = QueueReader.MaxCountedJobs
    )
    {
        var summaries = new List<QueueSummary>();
        await foreach (
            var queue in FindAllAsync(StoredTable.ReaderOf(transactions), cancellation).ConfigureAwait(false)
        )
            summaries.Add(await ReadAsync(transactions, queue, cancellation, maxCountedJobs).ConfigureAwait(false));
        return summaries;
    }

    public static async Task<QueueSummary> ReadAsync(
        ITransactionClient transactions,
        QueueStore queue,
        CancellationToken cancellation,
        int maxCountedJobs = QueueReader.MaxCountedJobs
    )
    {
        try
        {
            var status = await queue
                .Reader.GetStatusAsync(transactions, maxCountedJobs, cancellation)
                .ConfigureAwait(false);
            return new QueueSummary(queue.Name, status, status.FindProblem(queue.Name));
        }
        catch (TikvException e)
            when (e is TableDefinitionException or IndexNotReadyException or UnreadableValueException)
        {
            return new QueueSummary(queue.Name, Status: null, StoredTable.Escape(e.Message));
        }
    }
}
