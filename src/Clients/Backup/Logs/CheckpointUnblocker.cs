using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Aborts transactions that stall a cluster-wide log backup, which in turn blocks GC in all keyspaces. While the
/// checkpoint lags, it searches the keyspaces for prewritten locks. A transaction found twice in a row is aborted.
/// </summary>
/// <param name="interval">The time between two searches, and the lag at which they begin.</param>
internal sealed class CheckpointUnblocker(BulkClient cluster, TimeSpan interval)
{
    private const int MaxTransactions = 10_000;

    private static readonly RowRange _keyspaces = new(
        KeyKind.Transactional,
        null,
        ByteString.Empty,
        KeyspaceKeys.Transactional.Start,
        KeyspaceKeys.Transactional.End
    );

    /// <summary>The transactions of the last search and, if that failed, of the one before it.</summary>
    private ConcurrentDictionary<(KeyspaceId? Keyspace, ulong StartTs), byte> _found = [];

    /// <summary>Runs until it is cancelled.</summary>
    public async Task RunAsync(Func<ulong> checkpoint, CancellationToken cancellation)
    {
        var maxLag = (ulong)TimestampLayout.Compose((long)interval.TotalMilliseconds, 0);
        while (true)
        {
            await Task.Delay(interval, cancellation);
            try
            {
                var due = await cluster.TimestampAsync(cancellation) - maxLag;
                if (checkpoint() < due)
                    await SearchAsync(due, cancellation);
            }
            catch (TikvException)
            {
                // PD or a region is unavailable, which the task reports as what it waits for. The next search retries.
            }
        }
    }

    private async Task SearchAsync(ulong maxStartTs, CancellationToken cancellation)
    {
        var before = _found;
        _found = [];
        try
        {
            await cluster.ScanLocksAsync(_keyspaces, maxStartTs, AbortKnownAsync, cancellation);
        }
        catch (TikvException)
        {
            foreach (var transaction in before.Keys.Take(MaxTransactions - _found.Count))
                _found.TryAdd(transaction, 0);
            throw;
        }

        Task AbortKnownAsync(IReadOnlyList<LockInfo> locks, CancellationToken token)
        {
            var known = new List<LockInfo>();
            foreach (var held in locks.Where(l => l.LockType is Op.Put or Op.Del))
            {
                var transaction = (KeyspaceKeys.IdOf(held.Key.Span), held.LockVersion);
                if (before.ContainsKey(transaction))
                    known.Add(held);
                else if (_found.Count < MaxTransactions)
                    _found.TryAdd(transaction, 0);
            }

            return cluster.Locks.AbortAsync(cluster.Start("aborting transactions", token), known);
        }
    }
}
