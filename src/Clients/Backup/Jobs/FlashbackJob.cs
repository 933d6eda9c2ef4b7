using System.IO.Hashing;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Reverts the transactional keys of a range to their values at a timestamp. All regions are fenced before the commit
/// timestamp is chosen, so no snapshot sees only part of the change.
/// </summary>
internal sealed class FlashbackJob(BulkClient cluster, TikvBytes start, TikvBytes end, ulong version)
{
    /// <summary>
    /// How long an interrupted flashback can be retried with the same timestamp. Its regions stay fenced until it is.
    /// </summary>
    private static readonly TimeSpan _barrierTtl = TimeSpan.FromDays(1);

    /// <summary>
    /// How long the regions stay fenced before they are reverted. By then, running clients no longer rely on the
    /// definitions of tables, the blocks of sequences and the distributed locks that they had before.
    /// </summary>
    private static readonly TimeSpan _pause =
        new[] { DefinitionLease.Term, TikvSequence.MaxBlockAge, new TikvLockOptions().Renewal }.Max()
        + TimeSpan.FromSeconds(1);

    private readonly List<RowRange> _ranges = cluster.Connection.IsOutsideOfKeyspaces
        ? new KeysWithoutKeyspace(cluster, start, end).ToRanges()
        : [RowRange.Of(cluster.Connection.TxnKeys, cluster.Connection.Environment.Options.Keyspace, start, end)];

    /// <returns>A timestamp from just before the flashback.</returns>
    public async Task<ulong> RunAsync(bool force, Action<string>? notify, CancellationToken cancellation)
    {
        var startTs = await cluster.TimestampAsync(cancellation);
        if (version >= startTs)
            throw new InvalidRequestException("the time of a flashback must be in the past");
        if ((await cluster.ClockAsync(cancellation)).Timeline.Skips(version))
            throw new InvalidRequestException(
                $"the cluster has not issued timestamp {version}: PD was down then, or {Timeline.Reverted}"
            );
        if (await new ImportRecords(cluster).FindOverlappingAsync(_ranges, cancellation) is { } import)
            throw ImportRecords.InTheWay(import);
        await CheckSafePointAsync(cancellation);
        await CheckVersionsAsync(cancellation);
        await CheckKeyspaceAsync(startTs, cancellation);
        if (!force)
            await CheckTablesAsync(startTs, cancellation);
        foreach (var range in _ranges)
        {
            await WaitForOldTransactionsAsync(range, cancellation);
            await ResolveEndedTransactionsAsync(range, startTs, cancellation);
        }

        var reverted = await new FlashbackQueues(cluster, _ranges, version, startTs).PauseAsync(notify, cancellation);
        var hash = XxHash3.HashToUInt64([.. _ranges[0].Start.Span, .. _ranges[^1].End.Span]);
        var id = $"{Protocol.Pdpb.GCBarrierInfo.FlashbackPrefix}{hash:x16}";
        var barrier = new BackupGcBarrier(cluster, id, version, _barrierTtl);
        if (!await barrier.TrySetAsync(cancellation))
            await CheckSafePointAsync(cancellation);

        var commitTs = 0ul;
        try
        {
            await cluster.SendToRegionsAsync("closing a region", reverted, Prepare, isExclusive: true, cancellation);
            await Task.Delay(_pause, cancellation);
            commitTs = await cluster.TimestampAsync(cancellation);
            await cluster.SendToRegionsAsync(
                "flashback of a region",
                reverted,
                Finish,
                isExclusive: false,
                cancellation
            );
        }
        catch (TikvException e)
        {
            throw new BackupException(
                $"{e.Message}. The range may be closed until the flashback to {version} is repeated",
                e
            );
        }

        await barrier.DeleteAsync(cancellation);
        return commitTs - 1;

        PrepareFlashbackToVersionRequest Prepare(RowRange part) =>
            new()
            {
                StartKey = part.Start,
                EndKey = part.End,
                Version = version,
                StartTs = startTs,
            };

        FlashbackToVersionRequest Finish(RowRange part) =>
            new()
            {
                StartKey = part.Start,
                EndKey = part.End,
                Version = version,
                StartTs = startTs,
                CommitTs = commitTs,
                MayPause = true,
            };
    }

    private async Task CheckKeyspaceAsync(ulong startTs, CancellationToken cancellation)
    {
        var keyspace = cluster.Connection.Environment.Options.Keyspace;
        var outside = new KeysWithoutKeyspace(cluster, start, end);
        if (await outside.AreOverlookedAsync(keyspace, KeyKinds.Transactional, [version, startTs], cancellation))
            throw new InvalidRequestException($"there is nothing to revert: {KeysWithoutKeyspace.Hint}");
    }

    private async Task CheckTablesAsync(ulong startTs, CancellationToken cancellation)
    {
        using var past = cluster.Transactions.SnapshotAt(version);
        using var present = cluster.Transactions.SnapshotAt(startTs);
        FirstPairReader[] states = [StoredTable.ReaderOf(past), StoredTable.ReaderOf(present)];
        try
        {
            await TableRangeCheck.RunAsync(new(start, end), "the range", "Widen the range", states, cancellation);
        }
        catch (ServerErrorException e) when (e.ClosedBy is not null)
        {
            // An interrupted flashback has fenced a region, and has done this before.
        }
    }

    private async Task CheckSafePointAsync(CancellationToken cancellation)
    {
        var safePoint = (await cluster.Admin.Gc.GetStateAsync(cancellation)).TxnSafePoint;
        var time = (await cluster.ClockAsync(cancellation)).TimeOf(safePoint);
        if (version < safePoint)
            throw new SnapshotTooOldException(
                $"versions from before {time:u} are gone (tikv.gc.life-time): restore a backup instead"
            );
    }

    /// <summary>
    /// Reads a row of each region, so that no region is fenced if one of them lacks the old versions.
    /// </summary>
    private async Task CheckVersionsAsync(CancellationToken cancellation)
    {
        await foreach (var part in cluster.DivideAsync(_ranges, cancellation))
        {
            var reader = new PagedRowReader(
                cluster,
                part,
                new ExportRowsRequest
                {
                    Version = version,
                    PageBytes = 1,
                    ChecksumOnly = true,
                }
            );
            if ((await reader.ReadAsync(cancellation)).RangeDeletedAt > version)
                throw new SnapshotTooOldException(
                    "KvDeleteRange has deleted versions here since that time: restore a backup instead"
                );
        }
    }

    /// <summary>
    /// Commits the locks that committed transactions have left, so that undoing the flashback restores their values.
    /// </summary>
    private async Task ResolveEndedTransactionsAsync(RowRange range, ulong startTs, CancellationToken cancellation)
    {
        try
        {
            await cluster.ClearLocksAsync(range, startTs, cancellation);
        }
        catch (ServerErrorException e) when (e.ClosedBy is not null)
        {
            // An interrupted flashback has fenced a region, and has done this before.
        }
    }

    /// <summary>
    /// A flashback rolls back all locks, but those that are older than its timestamp may represent committed values.
    /// </summary>
    private async Task WaitForOldTransactionsAsync(RowRange range, CancellationToken cancellation)
    {
        var call = cluster.Start("waiting for older transactions", cancellation);
        while (await cluster.ClearLocksAsync(range, version, cancellation) is { } held)
        {
            cluster.Locks.NoteLock(call, held);
            await call.PauseAsync(BackoffKind.Contention);
        }
    }
}
