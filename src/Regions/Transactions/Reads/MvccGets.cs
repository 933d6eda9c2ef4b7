using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>Returns everything that is stored for a key: its lock, its write records and its values.</summary>
internal sealed class MvccGetByKey(MvccGetByKeyRequest request, TimeSpan deadline, RequestScope scope)
    : ClientRead(request, deadline, scope)
{
    private readonly ByteString _key = RegionKeys.FromTxnKey(request.Key);

    // A key can have any number of versions.
    public override bool IsScan => true;

    public override bool MayReadAny(SortedKeys keys) => keys.Contains(_key);

    public override Error? CheckKeys(Region region) => CheckKey(region, _key);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        if (MvccInfos.Read(snapshot, _key, peer.InMemoryPessimisticLocks, Scope) is { } info)
            Scope.Respond(new MvccGetByKeyResponse { Info = info });
        else
            FailRead(MvccInfos.TooLarge(Scope));
    }
}

/// <summary>
/// Finds the first key of the region that a transaction has locked or written, and returns everything that is stored
/// for it.
/// </summary>
internal sealed class MvccGetByStartTs(MvccGetByStartTsRequest request, TimeSpan deadline, RequestScope scope)
    : ClientRead(request, deadline, scope)
{
    private readonly IReadOnlyList<(ByteString Start, ByteString End)> _parts = new TxnKeyValidator(
        request.Context,
        scope.Mode
    ).RegionRangesOf(ByteString.Empty, ByteString.Empty);

    public override bool IsScan => true;

    public override bool MayReadAny(SortedKeys keys) => true;

    public override Error? CheckKeys(Region region) => null;

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        foreach (var part in _parts)
        {
            var start = KeyRanges.MaxStart(part.Start, peer.Region.StartKey);
            var end = KeyRanges.MinEnd(part.End, peer.Region.EndKey);
            var key = FindLock(snapshot, peer, start, end) ?? FindWrite(snapshot, start, end);
            if (key is null)
                continue;
            if (MvccInfos.Read(snapshot, key, peer.InMemoryPessimisticLocks, Scope) is { } info)
                Scope.Respond(new MvccGetByStartTsResponse { Key = RegionKeys.ToTxnKey(key), Info = info });
            else
                FailRead(MvccInfos.TooLarge(Scope));
            return;
        }

        Scope.Respond(new MvccGetByStartTsResponse());
    }

    private ByteString? FindLock(IDataSnapshot snapshot, PeerView peer, ByteString start, ByteString end)
    {
        using var reader = new MvccReader(snapshot, peer.InMemoryPessimisticLocks);
        return reader
            .ReadLocks(start, end)
            .Where(l => l.Lock.StartTs == request.StartTs)
            .Select(l => l.Key)
            .FirstOrDefault();
    }

    private ByteString? FindWrite(IDataSnapshot snapshot, ByteString start, ByteString end)
    {
        using var cursor = snapshot.OpenCursor(ColumnFamily.Write, start.Span, end.Span, fillCache: false);
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
        {
            if (WriteRecord.Decode(cursor.Key, cursor.Value).StartTs == request.StartTs)
                return ByteString.CopyFrom(MvccKeys.RegionKeyOf(cursor.Key));
        }

        return null;
    }
}

internal static class MvccInfos
{
    /// <returns>
    /// Null if the result would be too large for the response. Incomplete if the scope finds no memory for it.
    /// </returns>
    public static MvccInfo? Read(
        IDataSnapshot snapshot,
        ByteString key,
        IReadOnlyDictionary<ByteString, LockRecord>? memoryLocks,
        RequestScope scope
    )
    {
        var info = new MvccInfo();
        using (var reader = new MvccReader(snapshot, memoryLocks))
            info.Lock = reader.ReadLock(key.Span) is { } found ? Describe(found) : null;
        var end = MvccKeys.EndOf(key.Span);
        var left = scope.MaxResponseBytes - info.CalculateSize();
        var secondaries = info.Lock?.Secondaries.Count ?? 0;
        if (!scope.TryReserveRow(info.CalculateSize() + secondaries * RequestScope.KeyObjectBytes))
            return info;
        using var writes = snapshot.OpenCursor(ColumnFamily.Write, key.Span, end);
        for (writes.SeekToFirst(); writes.Valid; writes.Next())
        {
            var write = Describe(MvccKeys.TimestampOf(writes.Key), WriteRecord.Decode(writes.Key, writes.Value));
            info.Writes.Add(write);
            left -= write.CalculateSize() + RequestScope.PairOverheadBytes;
            if (left < 0)
                return null;
            if (!scope.TryReserveRow(write.CalculateSize()))
                return info;
        }

        using var values = snapshot.OpenCursor(ColumnFamily.Default, key.Span, end);
        for (values.SeekToFirst(); values.Valid; values.Next())
        {
            left -= values.Value.Length + RequestScope.PairOverheadBytes;
            if (left < 0)
                return null;
            if (!scope.TryReserveRow(values.Value.Length))
                return info;
            info.Values.Add(
                new MvccValue { StartTs = MvccKeys.TimestampOf(values.Key), Value = ByteString.CopyFrom(values.Value) }
            );
        }

        return info;
    }

    public static string TooLarge(RequestScope scope) =>
        $"the key's versions do not fit into a response of {scope.MaxResponseBytes} bytes: raise max_response_bytes";

    private static MvccLock Describe(LockRecord found) =>
        new()
        {
            Type = LockRecord.OpOf(found.Kind),
            StartTs = found.StartTs,
            Primary = found.Primary,
            ShortValue = found.ShortValue ?? ByteString.Empty,
            Ttl = found.TtlMs,
            ForUpdateTs = found.ForUpdateTs,
            TxnSize = found.TxnSize,
            UseAsyncCommit = found.UseAsyncCommit,
            Secondaries = { found.Secondaries },
            RollbackTs = { found.RollbackTs },
            LastChangeTs = found.LastChange.CommitTs,
            VersionsToLastChange = found.LastChange.Versions,
        };

    private static MvccWrite Describe(ulong commitTs, WriteRecord write) =>
        new()
        {
            Type = write.Kind switch
            {
                WriteKind.Put => Op.Put,
                WriteKind.Delete => Op.Del,
                WriteKind.Lock => Op.Lock,
                _ => Op.Rollback,
            },
            StartTs = write.StartTs,
            CommitTs = commitTs,
            ShortValue = write.ShortValue ?? ByteString.Empty,
            HasOverlappedRollback = write.HasOverlappedRollback,
            HasGcFence = write.GcFence is not null,
            GcFence = write.GcFence ?? 0,
            LastChangeTs = write.LastChange.CommitTs,
            VersionsToLastChange = write.LastChange.Versions,
        };
}
