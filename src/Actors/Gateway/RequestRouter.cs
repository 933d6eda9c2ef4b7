using Google.Protobuf;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Regions;
using TiKvActors.Regions.Transactions;
using TiKvActors.Regions.Transactions.Reads;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// Routes requests that name no region. It finds the regions of their keys, sends each region its part of the request,
/// and combines the responses. It reacts to region errors until the deadline. This is not an actor: it runs on the
/// thread pool, so the parts that it uses are thread-safe.
/// </summary>
internal sealed class RequestRouter(ActorTransport transport, APIVersion mode, TimeSpan defaultDeadline)
{
    /// <summary>
    /// The size of the response to one part of a read. It holds the largest row, and fits into a frame, and into memory
    /// beside the whole response.
    /// </summary>
    private const int MaxPartBytes = RequestLimits.MaxEntryBytes + MaxOmittedBytes;

    /// <summary>The space in a part's response for the keys whose values don't fit.</summary>
    private const int MaxOmittedBytes = 1 << 20;

    private const int OmittedPairOverheadBytes = 48;

    private const int MaxPartRows = 16_384;

    /// <summary>Each part copies the context. This allows about 1,800 resolved locks.</summary>
    private const int MaxContextBytes = 16 << 10;

    private readonly RegionRouter _raw = transport.NewRouter(new RawKeySpace(mode, KeyspaceId.Default));
    private readonly RegionRouter _txn = transport.NewRouter(new TxnKeySpace(mode, KeyspaceId.Default));

    /// <summary>
    /// A part of a request was refused. The response to that part is the response to the whole request.
    /// </summary>
    private sealed class SubrequestFailedException(IRegionResponse response) : Exception
    {
        public IRegionResponse Response => response;
    }

    /// <param name="Context">The context of the request. Each part gets a copy of it.</param>
    private sealed record RoutedCall(Call Call, RegionRouter Regions, Context Context, Func<int, bool>? TryReserveRow)
    {
        public Func<bool>? IsCanceled { get; init; }

        /// <exception cref="RegionCallException">The client has left.</exception>
        public void ThrowIfCanceled()
        {
            if (IsCanceled?.Invoke() == true)
                throw new RegionCallException(RegionErrors.DeadlineExceeded());
        }

        /// <summary>Reserves memory for a row that is kept until all parts have been answered.</summary>
        /// <exception cref="RegionCallException">The node has no memory to spare.</exception>
        public void ReserveRow(int bytes)
        {
            if (TryReserveRow?.Invoke(bytes) == false)
                throw new RegionCallException(
                    RegionErrors.ServerIsBusy("no memory for the response", ActorTransport.RetryAfter)
                );
        }

        public IRegionRequest WithContext(IRegionRequest part, int? maxResponseBytes = null)
        {
            part.Context = Context.Clone();
            if (maxResponseBytes is { } max)
                part.Context.MaxResponseBytes = (uint)Math.Min(max, MaxPartBytes);
            return part;
        }
    }

    /// <param name="maxResponseBytes">The maximum size of the response that the caller accepts.</param>
    /// <param name="tryReserveRow">See <see cref="RequestScope.TryReserveRow"/>. Null if memory is not limited.</param>
    /// <param name="traceParent">
    /// The request's span on this node, which becomes the parent of its parts. Null if it has none.
    /// </param>
    /// <param name="repeatsWrites">
    /// Whether a put or a deletion is sent again if its response is lost, as clients do. Otherwise its outcome is
    /// unknown.
    /// </param>
    /// <param name="isCanceled">Whether the client has left. A read then stops before its next part.</param>
    public async Task<IMessage> RouteAsync(
        IRegionRequest request,
        int maxResponseBytes,
        Func<int, bool>? tryReserveRow = null,
        string? traceParent = null,
        bool repeatsWrites = false,
        Func<bool>? isCanceled = null
    )
    {
        var asked = request.Context?.MaxExecutionDurationMs ?? 0;
        var call = new Call(
            new CallDescription(request.Descriptor.Name),
            KindOf(request, repeatsWrites),
            asked == 0 ? defaultDeadline : TimeSpan.FromMilliseconds(Math.Min(asked, uint.MaxValue)),
            transport.Environment,
            CancellationToken.None
        );
        var regions = request
            is GetRequest
                or BatchGetRequest
                or ScanRequest
                or UnsafeDestroyRangeRequest
                or SplitRegionRequest { IsRawKv: false }
            ? _txn
            : _raw;
        var context = request.Context?.Clone() ?? regions.NewContext();
        context.ReplicaRead = context.StaleRead = false;
        context.TraceParent = traceParent ?? context.TraceParent;
        if (context.Sender == RequestSender.Client)
            context.Sender = RequestSender.LocalSubrequest;
        // Raw requests can have the most parts, and ignore locks. A copy of a list has the same capacity.
        if (regions == _raw)
        {
            context.ResolvedLocks.Clear();
            context.ResolvedLocks.Capacity = 0;
            context.CommittedLocks.Clear();
            context.CommittedLocks.Capacity = 0;
        }

        var routed = new RoutedCall(call, regions, context, tryReserveRow) { IsCanceled = isCanceled };
        try
        {
            return await RouteAsync(routed, request, maxResponseBytes);
        }
        catch (SubrequestFailedException e)
        {
            return e.Response;
        }
        catch (RegionCallException e)
        {
            return RequestScope.Fail(request, e.Error);
        }
    }

    /// <returns>Why a request can't be routed; null if it can.</returns>
    public static string? CheckContext(IRegionRequest request) =>
        request.Context?.CalculateSize() > MaxContextBytes
            ? $"request too large: the context of a request without a region is limited to {MaxContextBytes} bytes"
            : null;

    public static bool IsWrite(IRegionRequest request) =>
        request
            is RawPutRequest
                or RawDeleteRequest
                or RawCASRequest
                or RawBatchPutRequest
                or RawBatchDeleteRequest
                or RawDeleteRangeRequest
                or SplitRegionRequest
                or UnsafeDestroyRangeRequest;

    private static RetrySafety KindOf(IRegionRequest request, bool repeatsWrites)
    {
        if (!IsWrite(request))
            return RetrySafety.Read;
        return repeatsWrites && request is not RawCASRequest
            ? RetrySafety.IdempotentWrite
            : RetrySafety.UnrepeatableWrite;
    }

    private async Task<IMessage> RouteAsync(RoutedCall call, IRegionRequest request, int maxResponseBytes) =>
        request switch
        {
            RawGetRequest m => await SendAsync(call, m.Key, m.Clone),
            RawPutRequest m => await SendAsync(call, m.Key, m.Clone),
            RawDeleteRequest m => await SendAsync(call, m.Key, m.Clone),
            RawCASRequest m => await SendAsync(call, m.Key, m.Clone),
            RawGetKeyTTLRequest m => await SendAsync(call, m.Key, m.Clone),
            SplitRegionRequest m => await SplitAsync(call, m),
            RawScanRequest m => await ScanAsync(call, m, m.Clone, maxResponseBytes),
            RawBatchScanRequest m => await BatchScanAsync(call, m, maxResponseBytes),
            RawBatchGetRequest m => await BatchGetAsync(
                call,
                m,
                m.Keys,
                keys => new RawBatchGetRequest { Keys = { keys }, Cf = m.Cf },
                maxResponseBytes
            ),
            RawBatchPutRequest m => await BatchPutAsync(call, m),
            RawBatchDeleteRequest m => await BatchDeleteAsync(call, m),
            RawDeleteRangeRequest m => await DeleteRangeAsync(call, m),
            RawChecksumRequest m => await ChecksumAsync(call, m),
            GetRequest m => await SendAsync(call, m.Key, m.Clone),
            BatchGetRequest m => await BatchGetAsync(
                call,
                m,
                m.Keys,
                keys => new BatchGetRequest
                {
                    Keys = { keys },
                    Version = m.Version,
                    NeedCommitTs = m.NeedCommitTs,
                },
                maxResponseBytes
            ),
            ScanRequest m => await ScanAsync(
                call,
                m,
                () => new ScanRequest(m) { CountLimit = 0, FenceTs = 0 },
                maxResponseBytes
            ),
            UnsafeDestroyRangeRequest m => await DestroyRangeAsync(call, m),
            _ => RequestScope.Fail(
                request,
                RegionErrors.Other(
                    $"{request.Descriptor.Name} must name its region in the context: the server does not route it"
                )
            ),
        };

    private static Task<IRegionResponse> SendAsync(RoutedCall call, ByteString key, Func<IRegionRequest> build) =>
        call.Regions.SendAsync<IRegionResponse>(call.Call, key, () => call.WithContext(build()));

    // ---- Requests of several regions

    private static async Task<IScanResponse> ScanAsync(
        RoutedCall call,
        IScanRequest request,
        Func<IScanRequest> copy,
        int maxResponseBytes
    )
    {
        var result = (IScanResponse)ResponseTypeLookup.ResponseTo(request);
        var cursor = request.Reverse
            ? new ScanCursor(request.EndKey, request.StartKey, reverse: true)
            : new ScanCursor(request.StartKey, request.EndKey, reverse: false);
        var leftBytes = maxResponseBytes;
        while (result.Rows.Count < request.Limit && !cursor.IsDone)
        {
            call.ThrowIfCanceled();
            var region = await cursor.LocateAsync(call.Regions, call.Call);
            var limit = Math.Min(request.Limit - (uint)result.Rows.Count, MaxPartRows);
            // The response needs space for the key at which the scan continues.
            var room = cursor.PositionAfter(region) is { } next ? next.Length + RequestScope.PairOverheadBytes : 0;
            var page = await call.Regions.TryAsync<IScanResponse>(call.Call, region, () =>
            {
                var part = cursor.NextPage(region, copy());
                part.Limit = limit;
                return call.WithContext(part, Math.Max(1, leftBytes - room));
            });
            if (page is null)
                continue;
            if (IsRefused(page) && result.Rows.Count == 0)
                return page;
            if (IsRefused(page))
            {
                // No further row fits. If the next row is too large on its own, the next scan reports that.
                result.ResumeKey = cursor.Position;
                break;
            }

            foreach (var row in page.Rows)
                call.ReserveRow(row.CalculateSize());
            result.Rows.AddRange(page.Rows);
            var isTruncated = !page.ResumeKey.IsEmpty;
            if (isTruncated && leftBytes - room <= MaxPartBytes)
            {
                result.ResumeKey = page.ResumeKey;
                break;
            }

            cursor.Advance(region, page, isTruncated ? (uint)page.Rows.Count : limit);
            leftBytes -= page.CalculateSize();
        }

        return result;
    }

    /// <summary>
    /// Returns whether the request was refused as a whole. The response then has a single pair with an error and
    /// without a key.
    /// </summary>
    private static bool IsRefused(IPairsResponse response) => response.Rows is [{ Key.IsEmpty: true, Error: not null }];

    private static async Task<IMessage> BatchScanAsync(
        RoutedCall call,
        RawBatchScanRequest request,
        int maxResponseBytes
    )
    {
        var result = new RawBatchScanResponse();
        foreach (var range in request.Ranges)
        {
            var scan = new RawScanRequest
            {
                StartKey = range.StartKey,
                EndKey = range.EndKey,
                KeyOnly = request.KeyOnly,
                Reverse = request.Reverse,
                Cf = request.Cf,
                Limit = request.EachLimit,
            };
            var rows = await ScanAsync(call, scan, scan.Clone, maxResponseBytes);
            result.Kvs.AddRange(rows.Rows);
            if (!rows.ResumeKey.IsEmpty)
                return new RawBatchScanResponse { RegionError = RegionErrors.BatchScanTooLarge(maxResponseBytes) };
        }

        return result;
    }

    private async Task<IMessage> BatchGetAsync(
        RoutedCall call,
        IRegionRequest request,
        IReadOnlyList<ByteString> keys,
        Func<IEnumerable<ByteString>, IRegionRequest> build,
        int maxResponseBytes
    )
    {
        var result = (IPairsResponse)ResponseTypeLookup.ResponseTo(request);
        var pairs = new BatchGetCollector(result.Rows, maxResponseBytes);
        var batcher = new RegionBatcher(call.Regions, transport.Environment);
        var pairBytes = keys.Select(key => key.Length).DefaultIfEmpty().Max() + OmittedPairOverheadBytes;
        foreach (var chunk in keys.Chunk(Math.Clamp(MaxOmittedBytes / pairBytes, 1, MaxPartRows)))
            await batcher.RunAsync(call.Call, BatchKey.Of(chunk), GetAsync);
        return result;

        async Task<IReadOnlyList<BatchKey>> GetAsync(Call attempt, CachedRegion region, IReadOnlyList<BatchKey> batch)
        {
            call.ThrowIfCanceled();
            var part = await call.Regions.TryAsync<IPairsResponse>(attempt, region, () =>
                call.WithContext(build(batch.Select(i => i.RequestKey)), maxResponseBytes)
            );
            if (part is null)
                return batch;
            ThrowIfRefused(part);
            var mayFit = maxResponseBytes > MaxPartBytes && !part.Rows.All(BatchGetCollector.IsOmitted);
            var remaining = new List<ByteString>();
            foreach (var pair in part.Rows)
            {
                if (mayFit && !pairs.IsFull && BatchGetCollector.IsOmitted(pair))
                    remaining.Add(pair.Key);
                else
                    call.ReserveRow(pairs.Add(pair));
            }

            return BatchKey.Of(remaining);
        }
    }

    private async Task<IMessage> BatchPutAsync(RoutedCall call, RawBatchPutRequest request)
    {
        await SendByRegionAsync<RawBatchPutResponse>(
            call,
            request.Pairs.Select(p => p.Key),
            share => new RawBatchPutRequest
            {
                Pairs = { share.Select(i => request.Pairs[i.Index]) },
                Ttls = { share.Select(i => RequestFactory.TtlOf(request, i.Index)) },
                Cf = request.Cf,
            }
        );
        return new RawBatchPutResponse();
    }

    private async Task<IMessage> BatchDeleteAsync(RoutedCall call, RawBatchDeleteRequest request)
    {
        await SendByRegionAsync<RawBatchDeleteResponse>(call, request.Keys, share => new RawBatchDeleteRequest
        {
            Keys = { share.Select(i => i.RequestKey) },
            Cf = request.Cf,
        });
        return new RawBatchDeleteResponse();
    }

    /// <summary>Splits regions. Each region gets a single command for all its keys.</summary>
    private async Task<IMessage> SplitAsync(RoutedCall call, SplitRegionRequest request)
    {
        // A region that is split more than once keeps its id. Only its latest version is returned.
        var regions = new Dictionary<ulong, Protocol.Metapb.Region>();
        foreach (var keys in RegionBatcher.GroupSplitKeys(request.AllKeys))
        {
            await SendByRegionAsync<SplitRegionResponse>(
                call,
                keys,
                share => new SplitRegionRequest
                {
                    SplitKeys = { share.Select(i => i.RequestKey) },
                    IsRawKv = request.IsRawKv,
                },
                part =>
                {
                    foreach (var region in part.Regions)
                        regions[region.Id] = region;
                }
            );
        }

        return new SplitRegionResponse
        {
            Regions = { regions.Values.OrderBy(r => r.StartKey, ByteStringComparer.Instance) },
        };
    }

    private static async Task<IMessage> DeleteRangeAsync(RoutedCall call, RawDeleteRangeRequest request)
    {
        await ForEachRegionAsync<RawDeleteRangeResponse>(call, request.StartKey, request.EndKey, (start, end) =>
            new RawDeleteRangeRequest
            {
                StartKey = start,
                EndKey = end,
                Cf = request.Cf,
            }
        );
        return new RawDeleteRangeResponse();
    }

    private static async Task<IMessage> DestroyRangeAsync(RoutedCall call, UnsafeDestroyRangeRequest request)
    {
        await ForEachRegionAsync<UnsafeDestroyRangeResponse>(call, request.StartKey, request.EndKey, (start, end) =>
            new UnsafeDestroyRangeRequest { StartKey = start, EndKey = end }
        );
        return new UnsafeDestroyRangeResponse();
    }

    private static async Task<IMessage> ChecksumAsync(RoutedCall call, RawChecksumRequest request)
    {
        var sum = new RawChecksumResponse();
        foreach (var range in request.Ranges)
        {
            await ForEachRegionAsync<RawChecksumResponse>(
                call,
                range.StartKey,
                range.EndKey,
                (start, end) =>
                    new RawChecksumRequest
                    {
                        Ranges =
                        {
                            new Protocol.Kvrpcpb.KeyRange { StartKey = start, EndKey = end },
                        },
                        WithoutPrefix = request.WithoutPrefix,
                    },
                part =>
                {
                    call.ThrowIfCanceled();
                    sum.Checksum ^= part.Checksum;
                    sum.TotalKvs += part.TotalKvs;
                    sum.TotalBytes += part.TotalBytes;
                }
            );
        }

        return sum;
    }

    /// <summary>Groups keys by region, and sends each region its batch, sequentially.</summary>
    /// <exception cref="SubrequestFailedException"/>
    private Task SendByRegionAsync<T>(
        RoutedCall routed,
        IEnumerable<ByteString> keys,
        Func<IReadOnlyList<BatchKey>, IRegionRequest> build,
        Action<T>? take = null
    )
        where T : class, IRegionResponse =>
        new RegionBatcher(routed.Regions, transport.Environment).RunAsync(
            routed.Call,
            BatchKey.Of(keys),
            async (call, region, share) =>
            {
                if (
                    await routed.Regions.TryAsync<T>(call, region, () => routed.WithContext(build(share)))
                    is not { } part
                )
                    return share;
                ThrowIfRefused(part);
                take?.Invoke(part);
                return [];
            }
        );

    /// <summary>Sends a request to each region of a range, sequentially.</summary>
    /// <exception cref="SubrequestFailedException"/>
    private static Task ForEachRegionAsync<T>(
        RoutedCall call,
        ByteString start,
        ByteString end,
        Func<ByteString, ByteString, IRegionRequest> build,
        Action<T>? take = null
    )
        where T : class, IRegionResponse =>
        call.Regions.ForEachRegionAsync<T>(
            call.Call,
            start,
            end,
            (from, to) => call.WithContext(build(from, to)),
            part =>
            {
                ThrowIfRefused(part);
                take?.Invoke(part);
            }
        );

    private static void ThrowIfRefused(IRegionResponse part)
    {
        if (
            part is IErrorTextResponse { Error.Length: > 0 } or SplitRegionResponse { Errors.Count: > 0 }
            || (part is IPairsResponse pairs && IsRefused(pairs))
        )
            throw new SubrequestFailedException(part);
    }
}
