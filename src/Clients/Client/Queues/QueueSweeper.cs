using TiKvActors.Client.Reads;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Deletes the holds and the renewals that have ended. A queue may have millions of holds, so a call stops at a page
/// without such keys, and the next one goes on from there. One caller at a time.
/// </summary>
internal sealed class QueueSweeper(QueueTable table, ITransactionClient transactions)
{
    private static readonly ScanOptions _page = new() { Limit = 1000 };

    /// <summary>The last key that was read after each prefix; null to begin again.</summary>
    private readonly Dictionary<TupleKey, byte[]?> _positions = [];

    public async Task RunAsync(CancellationToken cancellation)
    {
        await SweepAsync(table.Renewals, TimestampLayout.TimeOf, cancellation).ConfigureAwait(false);
        await SweepAsync(table.Holds, now => QueueClock.Now(transactions, now), cancellation).ConfigureAwait(false);
    }

    /// <param name="timeOf">Returns the present for these keys, from a timestamp.</param>
    private async Task SweepAsync(TupleKey prefix, Func<ulong, DateTimeOffset> timeOf, CancellationToken cancellation)
    {
        while (true)
        {
            var (last, ended) = await transactions
                .RunAsync(SweepPageAsync, TransactionOptions.Internal, cancellation)
                .ConfigureAwait(false);
            _positions[prefix] = last;
            if (last is null || ended == 0)
                return;
        }

        async Task<(byte[]? Last, int Ended)> SweepPageAsync(ITransaction transaction)
        {
            var all = KeyRange.Prefix(prefix);
            var rest = _positions.GetValueOrDefault(prefix) is { } last ? ContinuationToken.RestAfter(all, last) : all;
            var scan = transaction.ScanAsync(rest, _page, cancellation);
            var pairs = await scan.ToListAsync(cancellation).ConfigureAwait(false);
            var now = timeOf(transaction.ReadTimestamp);
            var ended = pairs.FindAll(pair => QueueTable.EndOf(pair.Value) <= now);
            await transaction
                .WriteAllAsync(ended.Select(pair => new KeyWrite(Op.Del, pair.Key)), cancellation)
                .ConfigureAwait(false);
            return (pairs.Count == _page.Limit ? pairs[^1].Key : null, ended.Count);
        }
    }
}
