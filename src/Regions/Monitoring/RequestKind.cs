using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Monitoring;

/// <summary>A kind of request that regions serve, under the name that TiKV's metrics have for it.</summary>
internal sealed class RequestKind
{
    private static readonly RequestKind[] _all =
    [
        Read<RawGetRequest>("raw_get", m => (m.Key, 0)),
        Read<RawBatchGetRequest>("raw_batch_get", m => (m.Keys.FirstOrDefault(), 0)),
        Read<RawGetKeyTTLRequest>("raw_get_key_ttl", m => (m.Key, 0)),
        Read<RawScanRequest>("raw_scan", m => (m.StartKey, 0)),
        Read<RawBatchScanRequest>("raw_batch_scan", m => (m.Ranges.FirstOrDefault()?.StartKey, 0)),
        Read<RawChecksumRequest>("raw_checksum", m => (m.Ranges.FirstOrDefault()?.StartKey, 0)),
        Write<RawPutRequest>("raw_put", m => (m.Key, 0)),
        Write<RawBatchPutRequest>("raw_batch_put", m => (m.Pairs.FirstOrDefault()?.Key, 0)),
        Write<RawDeleteRequest>("raw_delete", m => (m.Key, 0)),
        Write<RawBatchDeleteRequest>("raw_batch_delete", m => (m.Keys.FirstOrDefault(), 0)),
        Write<RawDeleteRangeRequest>("raw_delete_range", m => (m.StartKey, 0)),
        Write<RawCASRequest>("raw_compare_and_swap", m => (m.Key, 0)),
        Read<GetRequest>("kv_get", m => (m.Key, m.Version)),
        Read<BatchGetRequest>("kv_batch_get", m => (m.Keys.FirstOrDefault(), m.Version)),
        Read<ScanRequest>("kv_scan", m => (m.StartKey, m.Version)),
        Read<CheckReadsRequest>("kv_check_reads", m => (m.Ranges.FirstOrDefault()?.StartKey, m.StartVersion)),
        Read<ScanLockRequest>("kv_scan_lock", m => (m.StartKey, 0)),
        Write<PrewriteRequest>("kv_prewrite", m => (m.Mutations.FirstOrDefault()?.Key, m.StartVersion)),
        Write<CommitRequest>("kv_commit", m => (m.Keys.FirstOrDefault(), m.StartVersion)),
        Write<PessimisticLockRequest>("kv_pessimistic_lock", m => (m.Mutations.FirstOrDefault()?.Key, m.StartVersion)),
        Write<PessimisticRollbackRequest>("kv_pessimistic_rollback", m => (m.Keys.FirstOrDefault(), m.StartVersion)),
        Write<LockAvailableRequest>("kv_lock_available", m => (m.StartKey, m.StartVersion)),
        Write<TxnHeartBeatRequest>("kv_txn_heart_beat", m => (m.PrimaryLock, m.StartVersion)),
        Write<CheckTxnStatusRequest>("kv_check_txn_status", m => (m.PrimaryKey, m.LockTs)),
        Write<CheckSecondaryLocksRequest>("kv_check_secondary_locks", m => (m.Keys.FirstOrDefault(), m.StartVersion)),
        Write<CleanupRequest>("kv_cleanup", m => (m.Key, m.StartVersion)),
        Write<BatchRollbackRequest>("kv_batch_rollback", m => (m.Keys.FirstOrDefault(), m.StartVersion)),
        Write<ResolveLockRequest>("kv_resolve_lock", m => (m.Keys.FirstOrDefault(), m.StartVersion)),
        Write<GCRequest>("kv_gc", _ => default),
        Write<DeleteRangeRequest>("kv_delete_range", m => (m.StartKey, 0)),
        Write<PrepareFlashbackToVersionRequest>("kv_prepare_flashback_to_version", m => (m.StartKey, m.StartTs)),
        Write<FlashbackToVersionRequest>("kv_flashback_to_version", m => (m.StartKey, m.StartTs)),
        Write<UnsafeDestroyRangeRequest>("unsafe_destroy_range", m => (m.StartKey, 0)),
        Write<SplitRegionRequest>("split_region", m => (m.SplitKeys.FirstOrDefault(), 0)),
        Read<MvccGetByKeyRequest>("mvcc_get_by_key", m => (m.Key, 0)),
        Read<MvccGetByStartTsRequest>("mvcc_get_by_start_ts", m => (null, m.StartTs)),
        Read<ReadIndexRequest>("read_index", m => (null, m.StartTs)),
        Read<Protocol.Coprocessorpb.Request>("coprocessor", m => (m.Ranges.FirstOrDefault()?.Start, m.StartTs)),
        Read<ExportRowsRequest>("export_rows", m => (m.StartKey, m.Version)),
        Write<ImportRowsRequest>("import_rows", m => (null, m.ImportId)),
        Read<Protocol.ImportSstpb.DuplicateDetectRequest>("duplicate_detect", m => (m.StartKey, 0)),
        Write<FenceRegionRequest>("fence_region", _ => default),
    ];

    private static readonly Dictionary<Type, RequestKind> _byType = IndexByType();

    private readonly Type _message;
    private readonly Func<IRegionRequest, (ByteString? Key, ulong StartTs)> _subject;

    private RequestKind(Type message, string name, bool isWrite, Func<IRegionRequest, (ByteString?, ulong)> subject)
    {
        _message = message;
        Name = name;
        IsWrite = isWrite;
        _subject = subject;
    }

    public static IReadOnlyList<RequestKind> All => _all;

    public string Name { get; }

    public bool IsWrite { get; }

    /// <summary>The position in <see cref="All"/>.</summary>
    public int Index { get; private set; }

    /// <returns>Null for a request that is about the store, and not about data.</returns>
    public static RequestKind? Of(IRegionRequest request) =>
        _byType.TryGetValue(request.GetType(), out var kind) ? kind : null;

    /// <summary>
    /// Returns the first key of a request of this kind, or null, and the start timestamp of its transaction, or 0.
    /// </summary>
    public (ByteString? Key, ulong StartTs) SubjectOf(IRegionRequest request) => _subject(request);

    private static RequestKind Read<T>(string name, Func<T, (ByteString?, ulong)> subject)
        where T : class, IRegionRequest => new(typeof(T), name, isWrite: false, request => subject((T)request));

    private static RequestKind Write<T>(string name, Func<T, (ByteString?, ulong)> subject)
        where T : class, IRegionRequest => new(typeof(T), name, isWrite: true, request => subject((T)request));

    private static Dictionary<Type, RequestKind> IndexByType()
    {
        for (var i = 0; i < _all.Length; i++)
            _all[i].Index = i;
        return _all.ToDictionary(kind => kind._message);
    }
}
