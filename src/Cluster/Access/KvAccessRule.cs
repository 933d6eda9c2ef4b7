using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Raw;

namespace TiKvActors.Cluster.Access;

/// <summary>
/// The permission that a request to a region requires. The keyspace comes from its keys, never from the id in its
/// context, which may be forged.
/// </summary>
/// <param name="Keys">
/// Null unless the level is <see cref="AccessLevel.Read"/> or <see cref="AccessLevel.Write"/>.
/// </param>
internal readonly record struct KvAccessRule(AccessLevel AccessLevel, RequestKeyspaceFinder? Keys = null)
{
    /// <returns>A level that admits only nodes if the request is not classified.</returns>
    public static KvAccessRule Of(IRegionRequest request, bool hasKeyspaces)
    {
        // All keys of an API V1 request are in the keyspace DEFAULT, whatever they begin with.
        var hasPrefixes = hasKeyspaces && !ApiV1Requests.IsApiV1(request, APIVersion.V2);
        var keys = new RequestKeyspaceFinder(hasPrefixes);
        return request switch
        {
            RawGetRequest m => Read(keys.Key(m.Key)),
            RawGetKeyTTLRequest m => Read(keys.Key(m.Key)),
            RawBatchGetRequest m => Read(keys.Keys(m.Keys)),
            RawScanRequest m => Read(keys.Ranges([(m.StartKey, m.EndKey)], m.Reverse)),
            RawBatchScanRequest m => Read(keys.Ranges(m.Ranges.Select(r => (r.StartKey, r.EndKey)), m.Reverse)),
            RawChecksumRequest m => Read(keys.Ranges(m.Ranges.Select(r => (r.StartKey, r.EndKey)))),
            GetRequest m => Read(keys.Key(m.Key)),
            BatchGetRequest m => Read(keys.Keys(m.Keys)),
            ScanRequest m => Read(keys.Ranges([(m.StartKey, m.EndKey)], m.Reverse)),
            Protocol.Coprocessorpb.Request m => Read(keys.Ranges(m.Ranges.Select(r => (r.Start, r.End)))),
            CheckReadsRequest m => Read(keys.Ranges(m.Ranges.Select(r => (r.StartKey, r.EndKey)))),
            ScanLockRequest { AllKeyspaces: false } m => Read(keys.Range(m.StartKey, m.EndKey)),
            MvccGetByKeyRequest m => Read(keys.Key(m.Key)),
            MvccGetByStartTsRequest => Read(keys),
            // A request with a timestamp delays commits in the whole region, not only in its ranges, so it needs a
            // grant.
            ReadIndexRequest m => m.StartTs == 0 ? new(AccessLevel.User) : Read(keys),

            // Readers need these to get past locks: see ReadOnlyLockResolver.
            CheckTxnStatusRequest m => Read(keys.Key(m.PrimaryKey)),
            CheckSecondaryLocksRequest m => Read(keys.Keys(m.Keys)),
            ResolveLockRequest m => Read(keys.Keys(m.Keys)),

            RawPutRequest m => Write(keys.Key(m.Key)),
            RawDeleteRequest m => Write(keys.Key(m.Key)),
            RawCASRequest m => Write(keys.Key(m.Key)),
            RawBatchPutRequest m => Write(keys.Keys(m.Pairs.Select(pair => pair.Key))),
            RawBatchDeleteRequest m => Write(keys.Keys(m.Keys)),
            RawDeleteRangeRequest m => Write(keys.Range(m.StartKey, m.EndKey)),
            // A lock that names a key of another keyspace would make its resolver act there.
            PrewriteRequest m => Write(
                keys.Keys(m.Mutations.Select(mutation => mutation.Key))
                    .Key(m.PrimaryLock)
                    .Keys(m.Secondaries)
                    .Keys(m.ValidatedReads?.Keys ?? [])
            ),
            PessimisticLockRequest m => Write(
                keys.Keys(m.Mutations.Select(mutation => mutation.Key)).Key(m.PrimaryLock)
            ),
            LockAvailableRequest m => Write(
                keys.Range(m.StartKey, m.EndKey).Keys(m.PrimaryLock.IsEmpty ? [] : [m.PrimaryLock])
            ),
            PessimisticRollbackRequest m => Write(keys.Keys(m.Keys)),
            CommitRequest m => Write(keys.Keys(m.Keys).Keys(m.PrimaryKey.IsEmpty ? [] : [m.PrimaryKey])),
            BatchRollbackRequest m => Write(keys.Keys(m.Keys)),
            TxnHeartBeatRequest m => Write(keys.Key(m.PrimaryLock)),
            CleanupRequest m => Write(keys.Key(m.Key)),

            GetHealthFeedbackRequest => new(AccessLevel.Anyone),
            // A scan up to a real timestamp would push the commits of the region above it.
            GetLockWaitInfoRequest or ScanLockRequest { MaxVersion: ulong.MaxValue } => new(AccessLevel.Monitor),
            ScanLockRequest or GCRequest or SplitRegionRequest or FlashbackToVersionRequest => new(AccessLevel.Admin),
            IBulkRequest or Protocol.ImportSstpb.DuplicateDetectRequest => new(AccessLevel.Admin),
            _ => IsAudited(request) ? new(AccessLevel.Admin) : default,
        };

        static KvAccessRule Read(RequestKeyspaceFinder keys) => new(AccessLevel.Read, keys);

        static KvAccessRule Write(RequestKeyspaceFinder keys) => new(AccessLevel.Write, keys);
    }

    /// <summary>
    /// Returns whether a request deletes or flashes back a range of transactional keys, which the audit log records.
    /// </summary>
    public static bool IsAudited(IRegionRequest request) =>
        request is DeleteRangeRequest or UnsafeDestroyRangeRequest or PrepareFlashbackToVersionRequest;

    /// <summary>Returns whether a keyspace that is full refuses the request.</summary>
    public static bool AddsData(IRegionRequest request) =>
        request switch
        {
            RawPutRequest or RawBatchPutRequest or RawCASRequest { Delete: false } => true,
            PrewriteRequest m => m.Mutations.Any(mutation => mutation.Op is Op.Put or Op.Insert),
            _ => false,
        };

    /// <summary>
    /// Returns whether the request removes locks or keeps them alive. Delaying it would waste work that was admitted.
    /// </summary>
    public static bool FinishesTransaction(IRegionRequest request) =>
        request is CommitRequest or BatchRollbackRequest or PessimisticRollbackRequest or TxnHeartBeatRequest;
}
