using System.Collections.Frozen;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions.Bulk;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Regions.Transactions.Raw;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Data;
using DeleteRangeRequest = TiKvActors.Protocol.Kvrpcpb.DeleteRangeRequest;

namespace TiKvActors.Regions.Transactions;

/// <summary>
/// Converts the messages of clients into requests that a region can execute. It checks them first, and then converts
/// keys and values into the form that the engine stores.
/// </summary>
/// <param name="random">Must be thread-safe if several threads create requests.</param>
/// <param name="pins">Returns the pinned snapshots of the store's engine, if it has any.</param>
internal sealed class RequestFactory(
    MonotonicClock clock,
    PdTime pdTime,
    Random random,
    Func<PinnedSnapshots?>? pins = null
)
{
    /// <summary>
    /// The maximum difference between a request's timestamp and the PD time that this store knows. It is large, because
    /// the known time is outdated while PD is unavailable, and PD's clock may be set forward.
    /// </summary>
    private const long MaxMillisecondsAhead = 24 * 60 * 60 * 1000;

    /// <param name="Now">The current time in Unix milliseconds.</param>
    private readonly record struct Arrival(
        TimeSpan Deadline,
        RequestScope Scope,
        long Now,
        Random Random,
        Func<PinnedSnapshots?>? Pins
    );

    /// <param name="Check">
    /// Returns why the request is invalid, independently of its region; null if it is valid.
    /// </param>
    /// <param name="Create">
    /// Creates the request after the check. Returns the request, or the reason why it is invalid nevertheless.
    /// </param>
    private sealed record Handler(
        Type Message,
        KeyKind Keys,
        Func<IRegionRequest, APIVersion, string?> Check,
        Func<IRegionRequest, Arrival, (RegionRequest? Request, string? Refusal)> Create
    );

    /// <summary>All requests that a region serves.</summary>
    private static readonly FrozenDictionary<Type, Handler> _all = (
        (Handler[])
            [
                Raw<RawGetRequest>(
                    (m, keys) => keys.CheckKeyOfGet(m.Key) ?? keys.CheckFamily(m.Cf),
                    (m, at) => new RawGet(m, at.Deadline, at.Scope)
                ),
                Raw<RawBatchGetRequest>(
                    (m, keys) => First(m.Keys, keys.CheckKey) ?? keys.CheckFamily(m.Cf),
                    (m, at) => new RawBatchGet(m, at.Deadline, at.Scope)
                ),
                Raw<RawGetKeyTTLRequest>(
                    (m, keys) =>
                        keys.Mode == APIVersion.V1
                            ? "ttl is not enabled in API mode v1"
                            : keys.CheckKey(m.Key) ?? keys.CheckFamily(m.Cf),
                    (m, at) => new RawGetTtl(m, at.Deadline, at.Scope)
                ),
                Raw<RawScanRequest>(
                    (m, keys) =>
                        CheckScan(m.StartKey, m.EndKey, m.Reverse, keys)
                        ?? CheckLimit(m.Limit)
                        ?? keys.CheckFamily(m.Cf),
                    (m, at) => new RawScan(m, at.Deadline, at.Scope)
                ),
                Raw<RawBatchScanRequest>(
                    (m, keys) =>
                        First(m.Ranges, r => CheckScan(r.StartKey, r.EndKey, m.Reverse, keys))
                        ?? CheckLimit(m.EachLimit)
                        ?? keys.CheckFamily(m.Cf),
                    (m, at) => new RawBatchScan(m, at.Deadline, at.Scope)
                ),
                Raw<RawChecksumRequest>(
                    (m, keys) =>
                        m.Algorithm == ChecksumAlgorithm.Crc64Xor
                            ? First(m.Ranges, r => keys.CheckRange(r.StartKey, r.EndKey))
                            : $"checksum algorithm {m.Algorithm} is unknown: only Crc64_Xor is supported",
                    (m, at) => new RawChecksumRead(m, at.Deadline, at.Scope)
                ),
                Raw<RawPutRequest>(
                    (m, keys) =>
                        keys.CheckEntry(m.Key, m.Value.Length) ?? keys.CheckTtl(m.Ttl) ?? keys.CheckFamily(m.Cf),
                    (m, at) =>
                        Write(
                            m,
                            new RawPutResponse(),
                            at,
                            [RawWrite.Put(at.Scope.Mode, m.Cf, m.Key, m.Value, m.Ttl, at.Now)]
                        )
                ),
                Raw<RawDeleteRequest>(
                    (m, keys) => keys.CheckKey(m.Key) ?? keys.CheckFamily(m.Cf),
                    (m, at) => Write(m, new RawDeleteResponse(), at, [RawWrite.Delete(at.Scope.Mode, m.Cf, m.Key)])
                ),
                Raw<RawBatchPutRequest>(CheckBatch, (m, at) => Write(m, new RawBatchPutResponse(), at, Puts(m, at))),
                Raw<RawBatchDeleteRequest>(
                    (m, keys) => First(m.Keys, keys.CheckKey) ?? keys.CheckFamily(m.Cf),
                    (m, at) =>
                        Write(
                            m,
                            new RawBatchDeleteResponse(),
                            at,
                            [.. m.Keys.Select(k => RawWrite.Delete(at.Scope.Mode, m.Cf, k))]
                        )
                ),
                Raw<RawDeleteRangeRequest>(
                    (m, keys) => keys.CheckRange(m.StartKey, m.EndKey) ?? keys.CheckFamily(m.Cf),
                    (m, at) =>
                        Write(
                            m,
                            new RawDeleteRangeResponse(),
                            at,
                            [RawWrite.DeleteRange(at.Scope.Mode, m.Cf, m.StartKey, m.EndKey)]
                        )
                ),
                Raw<RawCASRequest>(
                    (m, keys) =>
                        keys.CheckEntry(m.Key, m.Value.Length) ?? keys.CheckTtl(m.Ttl) ?? keys.CheckFamily(m.Cf),
                    (m, at) => new RawCompareAndSwap(m, at.Deadline, at.Scope)
                ),
                Txn<GetRequest>(
                    (m, keys) => keys.CheckKey(m.Key) ?? MappedKeys.Check(m.Mapping),
                    (m, at) => new KvGet(m, at.Deadline, at.Scope)
                ),
                Txn<BatchGetRequest>(
                    (m, keys) => First(m.Keys, keys.CheckKey),
                    (m, at) => new KvBatchGet(m, at.Deadline, at.Scope)
                ),
                Txn<ScanRequest>(
                    (m, keys) =>
                        (m.Reverse ? keys.CheckRange(m.EndKey, m.StartKey) : keys.CheckRange(m.StartKey, m.EndKey))
                        ?? MappedKeys.Check(m.Mapping),
                    (m, at) => RangeReadOf(m, at)
                ),
                Txn<Protocol.Coprocessorpb.Request>(CoprocessorRead.Check, (m, at) =>
                    new CoprocessorRead(m, at.Deadline, at.Scope, nonce: at.Random.NextInt64())
                ),
                Txn<CheckReadsRequest>(CheckReads.Check, (m, at) => new CheckReads(m, at.Deadline, at.Scope)),
                Txn<ScanLockRequest>(
                    (m, keys) => m.AllKeyspaces ? null : keys.CheckRange(m.StartKey, m.EndKey),
                    (m, at) => new KvScanLock(m, at.Deadline, at.Scope)
                ),
                Txn<MvccGetByKeyRequest>(
                    (m, keys) => keys.CheckKey(m.Key),
                    (m, at) => new MvccGetByKey(m, at.Deadline, at.Scope)
                ),
                Txn<MvccGetByStartTsRequest>((_, _) => null, (m, at) => new MvccGetByStartTs(m, at.Deadline, at.Scope)),
                Txn<DeleteRangeRequest>(
                    (m, keys) => keys.CheckRange(m.StartKey, m.EndKey),
                    (m, at) => CreateRangeDeletion(m, m.StartKey, m.EndKey, at)
                ),
                // TiKV's clients send this request to every store, without a region. In TiKV, each store then deletes
                // its own data without replicating that. Here the request is routed to the regions and replicated like
                // other writes, so each copy of it deletes the whole range.
                Txn<UnsafeDestroyRangeRequest>(
                    (m, keys) => keys.CheckRange(m.StartKey, m.EndKey),
                    (m, at) => CreateRangeDeletion(m, m.StartKey, m.EndKey, at)
                ),
                .. TxnCommandFactory.Requests.Select(Command),
                Of<SplitRegionRequest>(KeyKind.Unknown, CheckSplit, (m, at) =>
                    new RawSplit(m, SplitKeys(m, at.Scope.Mode), at.Deadline, at.Scope)
                ),
                Of<ReadIndexRequest>(
                    KeyKind.Unknown,
                    (_, _) => null,
                    (m, at) => new ReadIndex(m, at.Deadline, at.Scope)
                ),
                Of<ExportRowsRequest>(KeyKind.Unknown, ExportRows.Check, (m, at) =>
                    new ExportRows(m, at.Deadline, at.Scope, at.Pins?.Invoke())
                ),
                Of<Protocol.ImportSstpb.DuplicateDetectRequest>(KeyKind.Transactional, FindDuplicates.Check, (m, at) =>
                    new FindDuplicates(m, at.Deadline, at.Scope)
                ),
                Of<FenceRegionRequest>(KeyKind.Unknown, FenceRegion.Check, (m, at) =>
                    m is { KeepsHistory: true, Kind: KeyKind.Transactional, Fence.Change: Fence.Types.Change.Discard }
                        ? new TxnRequest(m, new DiscardImport(m.Fence.ImportId), at.Deadline, at.Scope)
                        : new FenceRegion(m, at.Deadline, at.Scope)
                ),
                new(
                    typeof(ImportRowsRequest),
                    KeyKind.Unknown,
                    (m, mode) => ImportRows.Check((ImportRowsRequest)m, mode),
                    (m, at) => ImportRows.Create((ImportRowsRequest)m, at.Deadline, at.Scope)
                ),
            ]
    ).ToFrozenDictionary(served => served.Message);

    /// <summary>The types of all requests that a region serves.</summary>
    public static IReadOnlyList<Type> Served => _all.Keys;

    private static Handler Of<T>(
        KeyKind keys,
        Func<T, APIVersion, string?> check,
        Func<T, Arrival, RegionRequest> create
    )
        where T : IRegionRequest =>
        new(
            typeof(T),
            keys,
            (message, mode) => check((T)message, mode),
            (message, at) => (create((T)message, at), null)
        );

    private static Handler Raw<T>(Func<T, RawRequestValidator, string?> check, Func<T, Arrival, RegionRequest> create)
        where T : IRegionRequest =>
        Of(
            KeyKind.Raw,
            (message, mode) =>
                RawRequestValidator.CheckMode(message.Context, mode) ?? check(message, new RawRequestValidator(mode)),
            create
        );

    private static Handler Txn<T>(Func<T, TxnKeyValidator, string?> check, Func<T, Arrival, RegionRequest> create)
        where T : IRegionRequest =>
        Of(
            KeyKind.Transactional,
            (message, mode) =>
            {
                var keys = new TxnKeyValidator(message.Context, mode);
                return keys.CheckMode() ?? check(message, keys);
            },
            create
        );

    /// <summary>Transaction commands are checked when they are created.</summary>
    private static Handler Command(Type message) =>
        new(
            message,
            KeyKind.Transactional,
            (m, mode) => CheckCommand(m, new TxnKeyValidator(m.Context, mode)),
            (m, at) =>
            {
                var (command, refusal) = TxnCommandFactory.Create(m, KeysOf(m, at).CheckEntry);
                return (command is null ? null : new TxnRequest(m, command, at.Deadline, at.Scope), refusal);
            }
        );

    private static string? CheckCommand(IRegionRequest message, TxnKeyValidator keys) =>
        keys.CheckMode()
        ?? message switch
        {
            LockAvailableRequest m => keys.CheckRange(m.StartKey, m.EndKey)
                ?? keys.CheckOutsideOfKeyspaces(m.StartKey, m.EndKey),
            PrepareFlashbackToVersionRequest m => keys.CheckOutsideOfKeyspaces(m.StartKey, m.EndKey),
            FlashbackToVersionRequest m => keys.CheckOutsideOfKeyspaces(m.StartKey, m.EndKey),
            _ => null,
        };

    /// <returns>The request, or the reason why it is invalid independently of its region.</returns>
    public (RegionRequest? Request, string? Refusal) Create(
        IRegionRequest message,
        TimeSpan deadline,
        RequestScope scope
    )
    {
        if (Check(message, scope.Mode) is { } refusal)
            return (null, refusal);
        var at = new Arrival(deadline, scope, clock.UnixMilliseconds, random, pins);
        var (request, reason) = _all[message.GetType()].Create(message, at);
        return request is not null && CheckTimestamp(message, request) is { } invalid
            ? (null, invalid)
            : (request, reason);
    }

    /// <returns>The reason why the request is invalid, independently of its region; null if it is valid.</returns>
    public static string? Check(IRegionRequest message, APIVersion mode) =>
        _all.TryGetValue(message.GetType(), out var served)
            ? served.Check(message, mode)
            // The request is part of the protocol, but regions do not implement it yet.
            : $"{message.Descriptor.Name} is not supported";

    /// <summary>
    /// Returns the kind of keys in a request that has passed <see cref="Check"/>. Unknown if it has no keys.
    /// </summary>
    public static KeyKind KeysOf(IRegionRequest message) =>
        message switch
        {
            SplitRegionRequest split => split.IsRawKv ? KeyKind.Raw : KeyKind.Transactional,
            IBulkRequest bulk => bulk.Kind,
            _ => _all[message.GetType()].Keys,
        };

    /// <summary>
    /// Refuses timestamps that are far in the future. Commit timestamps are chosen above all timestamps that were used
    /// for reads. After a read in the far future, later commits would also be there, and no other transaction would see
    /// them.
    /// </summary>
    private string? CheckTimestamp(IRegionRequest message, RegionRequest request)
    {
        var timestamp = (message, request) switch
        {
            (PrewriteRequest m, _) => Math.Max(
                Math.Max(m.StartVersion, m.ForUpdateTs),
                Math.Max(m.MinCommitTs, m.ValidatedReads?.MinCommitTs ?? 0)
            ),
            (PessimisticLockRequest m, _) => Math.Max(m.StartVersion, Math.Max(m.ForUpdateTs, m.MinCommitTs)),
            (LockAvailableRequest m, _) => Math.Max(m.StartVersion, m.ForUpdateTs),
            (CommitRequest m, _) => m.CommitVersion,
            (ImportRowsRequest m, _) => m.CommitTs,
            (FenceRegionRequest m, _) => m.Fence.ImportId,
            (_, LatchedRequest latched) => latched.ReadTs,
            (_, ReadRequest read) => read.FenceTs,
            _ => 0ul,
        };
        return CheckTimestamp(timestamp, pdTime.Milliseconds);
    }

    /// <param name="pdMilliseconds">PD's time as the store knows it; null if it doesn't.</param>
    /// <returns>Why the timestamp is too far in the future; null if it is not.</returns>
    public static string? CheckTimestamp(ulong timestamp, long? pdMilliseconds)
    {
        if (timestamp == ulong.MaxValue || pdMilliseconds is not { } now)
            return null;
        var ahead = TimestampLayout.Physical((long)Math.Min(timestamp, long.MaxValue)) - now;
        return ahead < MaxMillisecondsAhead
            ? null
            : $"invalid max_ts update: timestamp {timestamp} is {ahead / 1000} s ahead of PD's clock";
    }

    private static RangeRead RangeReadOf(ScanRequest request, Arrival at)
    {
        if (request is { CountLimit: > 0, Reverse: false })
            return new KvCount(request, at.Deadline, at.Scope);
        return KvLatestScan.AppliesTo(request)
            ? new KvLatestScan(request, at.Deadline, at.Scope)
            : new KvScan(request, at.Deadline, at.Scope);
    }

    private static RawWrite Write(IRegionRequest message, IMessage success, Arrival at, Request[] mutations) =>
        new(message, success, at.Deadline, at.Scope, mutations);

    private static TxnKeyValidator KeysOf(IRegionRequest message, Arrival at) => new(message.Context, at.Scope.Mode);

    /// <summary>If the range also contains data of another API version, that data is kept.</summary>
    private static DestroyRange CreateRangeDeletion(
        IRegionRequest message,
        ByteString start,
        ByteString end,
        Arrival at
    ) => new(message, KeysOf(message, at).RegionRangesOf(start, end), at.Deadline, at.Scope);

    private static string? First<T>(IEnumerable<T> items, Func<T, string?> check)
    {
        foreach (var item in items)
        {
            if (check(item) is { } error)
                return error;
        }

        return null;
    }

    private static string? CheckLimit(uint limit) =>
        limit <= int.MaxValue ? null : $"scan limit {limit} is too high: the maximum is {int.MaxValue}";

    /// <summary>The start of a reverse scan is its upper bound.</summary>
    private static string? CheckScan(ByteString start, ByteString end, bool isReverse, RawRequestValidator keys) =>
        isReverse ? keys.CheckRange(end, start) : keys.CheckRange(start, end);

    private static string? CheckBatch(RawBatchPutRequest request, RawRequestValidator keys)
    {
        if (request.Pairs.Count == 0)
            return "a batch put needs at least one pair";
        if (request.Ttls.Count > 1 && request.Ttls.Count != request.Pairs.Count)
            return $"{request.Ttls.Count} TTLs for {request.Pairs.Count} pairs: "
                + "send none, one for all pairs, or one for each pair";
        return First(request.Pairs, p => keys.CheckEntry(p.Key, p.Value.Length))
            ?? First(request.Ttls, keys.CheckTtl)
#pragma warning disable CS0612 // Old clients set it.
            ?? keys.CheckTtl(request.Ttl)
#pragma warning restore CS0612
            ?? keys.CheckFamily(request.Cf);
    }

    private static Request[] Puts(RawBatchPutRequest request, Arrival at)
    {
        var puts = new Request[request.Pairs.Count];
        for (var i = 0; i < puts.Length; i++)
        {
            puts[i] = RawWrite.Put(
                at.Scope.Mode,
                request.Cf,
                request.Pairs[i].Key,
                request.Pairs[i].Value,
                TtlOf(request, i),
                at.Now
            );
        }

        return puts;
    }

    /// <returns>The TTL in seconds; 0 if the key does not expire.</returns>
    public static ulong TtlOf(RawBatchPutRequest request, int pair)
    {
#pragma warning disable CS0612 // Old clients set one TTL for all.
        return request.Ttls.Count switch
        {
            0 => request.Ttl,
            1 => request.Ttls[0],
            _ => request.Ttls[pair],
        };
#pragma warning restore CS0612
    }

    /// <summary>Checks a split request, which may name raw or transactional keys.</summary>
    private static string? CheckSplit(SplitRegionRequest request, APIVersion mode)
    {
        var refusal = request.IsRawKv
            ? RawRequestValidator.CheckMode(request.Context, mode)
            : new TxnKeyValidator(request.Context, mode).CheckMode();
        if (refusal is not null)
            return refusal;
        var keys = request.AllKeys;
        if (keys.Count == 0)
            return "a split needs at least one key";
        var raw = new RawRequestValidator(mode);
        return First(keys, k => request.IsRawKv ? raw.CheckKey(k) : RequestLimits.CheckKey(k.Span));
    }

    /// <summary>
    /// Returns the split keys as region keys, in ascending order and without duplicates. Transactional keys are encoded
    /// in every API mode; for raw keys, it depends on the mode.
    /// </summary>
    private static List<ByteString> SplitKeys(SplitRegionRequest request, APIVersion mode) =>
        [
            .. request
                .AllKeys.Select(k =>
                    request.IsRawKv
                        ? RegionKeys.FromRawRequestKey(mode, k)
                        : UnsafeByteOperations.UnsafeWrap(Memcomparable.Encode(k.Span))
                )
                .Distinct(SeededHashComparer.Instance)
                .Order(Comparer<ByteString>.Create(KeyRanges.Compare)),
        ];
}
