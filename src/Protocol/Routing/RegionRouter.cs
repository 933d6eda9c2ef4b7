using Google.Protobuf;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// Sends requests to the leaders of their regions, or to other replicas if the caller wants that. Retries where it is
/// safe. Thread-safe.
/// </summary>
internal sealed class RegionRouter(KeySpace keys, IPdClient pd, IStoreTransport transport, CallEnvironment environment)
{
    /// <summary>A key greater than every key and boundary. It is used to ask PD for the last region.</summary>
    private static readonly ByteString AboveAllKeys = ByteString.CopyFrom(
        Enumerable.Repeat((byte)0xFF, RequestLimits.MaxKeyBytes + 1).ToArray()
    );

    private readonly StoreCache _stores = new(pd, environment);
    private readonly SuspectStores _suspects = new(environment.Time);
    private readonly SingleFlight _loads = new();

    public RegionCache Cache { get; } = new();

    /// <summary>
    /// Creates a context for requests about keys of this keyspace. The router adds the region and the peer.
    /// </summary>
    public Context NewContext() =>
        new()
        {
            // TiKV refuses V1Ttl in a request. That mode differs from V1 only in how the store encodes values.
            ApiVersion = keys.ApiVersion == APIVersion.V1Ttl ? APIVersion.V1 : keys.ApiVersion,
            KeyspaceId = keys.Keyspace.Value,
        };

    public ValueTask<CachedRegion> LocateAsync(Call call, ByteString requestKey) =>
        Cache.Find(requestKey) is { } known
            ? new(known)
            : LoadAsync(call, () => Cache.Find(requestKey), () => AskForAsync(call, requestKey));

    /// <summary>
    /// Returns the region of the keys just below an exclusive end. An empty end is the end of all keys.
    /// </summary>
    public ValueTask<CachedRegion> LocateBelowAsync(Call call, ByteString end) =>
        Cache.FindBelow(end) is { } known
            ? new(known)
            : LoadAsync(call, () => Cache.FindBelow(end), () => AskForBelowAsync(call, end));

    /// <inheritdoc cref="StoreCache.AddressOfAsync"/>
    public ValueTask<string?> AddressOfAsync(Call call, ulong storeId) => _stores.AddressOfAsync(call, storeId);

    /// <summary>Sends a request about one key, and retries it until it is answered.</summary>
    public async Task<TResponse> SendAsync<TResponse>(
        Call call,
        ByteString requestKey,
        Func<IRegionRequest> build,
        IReplicaSelector? replicas = null
    )
        where TResponse : class, IRegionResponse
    {
        while (true)
        {
            var region = await LocateAsync(call, requestKey).ConfigureAwait(false);
            if (await TryAsync<TResponse>(call, region, build, replicas).ConfigureAwait(false) is { } response)
                return response;
        }
    }

    /// <summary>Sends a request to each region of a range, sequentially.</summary>
    /// <param name="start">The first request key of the range.</param>
    /// <param name="end">The exclusive end of the range; empty for the end of all keys.</param>
    /// <param name="build">Creates the request for a part of the range.</param>
    public Task ForEachRegionAsync<TResponse>(
        Call call,
        ByteString start,
        ByteString end,
        Func<ByteString, ByteString, IRegionRequest> build,
        Action<TResponse> take
    )
        where TResponse : class, IRegionResponse =>
        WalkAsync(
            () => call,
            start,
            end,
            async (_, region, from, to) =>
            {
                var response = await TryAsync<TResponse>(call, region, () => build(from, to)).ConfigureAwait(false);
                if (response is null)
                    return null;
                take(response);
                return to;
            }
        );

    /// <summary>Works on the part of a range that is in one region.</summary>
    /// <returns>The key up to which the work is done; null to locate the region again and repeat the step.</returns>
    public delegate Task<ByteString?> Step(Call call, CachedRegion region, ByteString start, ByteString end);

    /// <summary>Goes through a range region by region, even if regions split and merge meanwhile.</summary>
    /// <param name="nextCall">Returns the call for a step and its retries, and so its timeout.</param>
    public async Task WalkAsync(Func<Call> nextCall, ByteString start, ByteString end, Step step)
    {
        Call? call = null;
        while (!KeyRanges.IsBelow(end, start))
        {
            call ??= nextCall();
            var region = await LocateAsync(call, start).ConfigureAwait(false);
            var reached = await step(call, region, start, KeyRanges.MinEnd(end, region.End)).ConfigureAwait(false);
            if (reached is null)
                continue;
            if (reached.IsEmpty)
                return;
            start = reached;
            call = null;
        }
    }

    /// <summary>
    /// Sends a request to one region, once. If that fails, corrects the cache and backs off before it returns.
    /// </summary>
    /// <param name="build">
    /// Creates the request. If it has no context, it gets a <see cref="NewContext"/>. Every attempt gets a new request,
    /// because an abandoned one may still be in use.
    /// </param>
    /// <param name="replicas">The replicas that may answer. Null: only the leader.</param>
    /// <param name="isDivisible">
    /// True if the caller asks for fewer rows after <see cref="Call.FailedOnBusyStore"/>. A response that is too large
    /// then doesn't fail the call.
    /// </param>
    /// <returns>
    /// The response. Null: the caller must locate the region again, which may have been split or merged, and retry.
    /// </returns>
    public async Task<TResponse?> TryAsync<TResponse>(
        Call call,
        CachedRegion region,
        Func<IRegionRequest> build,
        IReplicaSelector? replicas = null,
        bool isDivisible = false
    )
        where TResponse : class, IRegionResponse
    {
        call.ThrowIfEnded();
        var request = build();
        var context = request.Context ??= NewContext();
        // The choice needs the sites of the stores, which come with their addresses.
        if (replicas is not null)
            await _stores.AddressOfAsync(call, region.Target.StoreId).ConfigureAwait(false);
        var leader = _suspects.Choose(region, call);
        var peer = replicas?.Choose(region, context, _stores) ?? leader;
        if (await _stores.AddressOfAsync(call, peer.StoreId).ConfigureAwait(false) is not { } address)
        {
            await OnNoAddressAsync(call, region, peer).ConfigureAwait(false);
            replicas?.Failed();
            return null;
        }

        var timeout = call.TimeoutFor(peer.StoreId, TimeoutOf(request) + TransferTimeOf(request));
        using var attempt = call.StartStoreAttempt(timeout);
        FillContext(context, call, region, peer, attempt.Timeout);
        environment.OnSending(context, address);
        var delivery = new RequestSendState();
        var sentAt = environment.Time.GetTimestamp();
        IRegionResponse response;
        try
        {
            response = await transport.SendAsync(address, request, delivery, attempt).ConfigureAwait(false);
        }
        catch (Exception e) when (e is OperationCanceledException or StoreUnreachableException)
        {
            _suspects.RecordWastedAttempt(peer.StoreId, sentAt);
            await OnNoResponseAsync(
                    call,
                    region,
                    peer,
                    address,
                    delivery,
                    attempt.Timeout,
                    isCutShort: attempt.Timeout < timeout,
                    e
                )
                .ConfigureAwait(false);
            replicas?.Failed();
            return null;
        }

        if (replicas is not null)
            _stores.RecordResponse(peer.StoreId, environment.Time.GetElapsedTime(sentAt));
        _suspects.RecordResponse(peer.StoreId, response.RegionError, sentAt);
        if (response.RegionError is { } error)
        {
            if (isDivisible && error.RaftEntryTooLarge is { IsResponse: true })
            {
                call.Failed(FailureKind.ServerIsBusy, error.Message);
                return null;
            }

            await OnRegionErrorAsync(call, error, region, peer).ConfigureAwait(false);
            replicas?.Failed();
            return null;
        }

        if (environment.RefusalIn(response) is { } refusal)
            throw call.Refused(refusal);
        if (response is TResponse expected)
            return expected;
        // This response does not tell whether the request had an effect.
        call.MarkUndeterminedUnlessRead();
        throw call.Refused($"store {peer.StoreId} answered {request.Descriptor.Name} with {response.Descriptor.Name}");
    }

    /// <param name="timeout">How long the client waits. The store drops the request after that time.</param>
    private void FillContext(Context context, Call call, CachedRegion region, Metapb.Peer peer, TimeSpan timeout)
    {
        context.RegionId = region.Region.Id;
        context.RegionEpoch = region.Region.RegionEpoch;
        context.Peer = peer;
        context.MaxExecutionDurationMs = (ulong)Math.Max(1, timeout.TotalMilliseconds);
        context.ClusterId = pd.ClusterId;
        context.TraceId = call.TraceId;
    }

    private async Task OnNoAddressAsync(Call call, CachedRegion region, Metapb.Peer peer)
    {
        Cache.Drop(region);
        call.Failed(FailureKind.Other, $"PD has no address for store {peer.StoreId}");
        await call.PauseAsync(BackoffKind.RegionMiss).ConfigureAwait(false);
    }

    /// <param name="isCutShort">True if the attempt ended early, because the time of the whole call was over.</param>
    private async Task OnNoResponseAsync(
        Call call,
        CachedRegion region,
        Metapb.Peer peer,
        string address,
        RequestSendState delivery,
        TimeSpan timeout,
        bool isCutShort,
        Exception reason
    )
    {
        string text;
        switch (reason)
        {
            case OperationCanceledException when call.Cancellation.IsCancellationRequested:
                if (delivery.MayHaveArrived())
                    call.MarkUndeterminedUnlessRead();
                throw call.Cancelled();

            case OperationCanceledException when delivery.LacksConnection && !delivery.MayHaveArrived():
                text =
                    $"store {peer.StoreId} at {address} accepted no connection within {timeout.TotalSeconds:0.###} s";
                break;

            case OperationCanceledException when !delivery.MayHaveArrived():
                // The request was still in this client's queue. That says nothing about the store; requests that were
                // sent show whether it responds.
                text =
                    $"the request could not be sent to store {peer.StoreId} at {address} within "
                    + $"{timeout.TotalSeconds:0.###} s";
                if (!isCutShort || !call.FailedOnTls)
                    call.Failed(FailureKind.ServerIsBusy, $"{text}: too many requests are waiting for that store");
                await call.PauseAsync(BackoffKind.ServerIsBusy).ConfigureAwait(false);
                return;

            case StoreUnreachableException { IsBusy: true }:
                call.Failed(FailureKind.ServerIsBusy, reason.Message);
                await call.PauseAsync(BackoffKind.ServerIsBusy).ConfigureAwait(false);
                return;

            case StoreUnreachableException:
                isCutShort = false;
                text = $"store {peer.StoreId} at {reason.Message}";
                break;

            default:
                call.RecordTimeout(peer.StoreId, timeout);
                if (delivery.IsInProcess)
                    call.ReplicaResponses.RecordSlowOwnStore(peer.StoreId);
                text = $"store {peer.StoreId} at {address} did not respond within {timeout.TotalSeconds:0.###} s";
                break;
        }

        var isTlsFailure = reason is StoreUnreachableException { IsTlsFailure: true };
        if (isCutShort)
            call.ReplicaResponses.RecordUnfinishedAttempt(region.Region, peer.StoreId, text);
        else
            call.ReplicaResponses.Record(region.Region, peer.StoreId, answered: isTlsFailure, text);
        // A store does not answer while a request waits for a lock there. In that case, keep the lock as the reason of
        // the failure.
        if (!isCutShort || !(call.FailedOnLock || call.FailedOnTls))
            call.Failed(isTlsFailure ? FailureKind.Tls : FailureKind.NoLeader, text);
        _stores.MarkSilent(peer.StoreId);
        _stores.RefreshInBackground();
        NoteFailure(region);
        // Before RecordLostResponse, which ends the call of a write: the next write must go to another peer.
        region.SwitchToNextVoter(peer, _stores.SiteOf);
        if (delivery.MayHaveArrived() && reason is not StoreUnreachableException { IsUnexecuted: true })
            call.RecordLostResponse(text);
        await call.PauseAsync(BackoffKind.Unreachable).ConfigureAwait(false);
    }

    private async Task OnRegionErrorAsync(Call call, Errorpb.Error error, CachedRegion region, Metapb.Peer peer)
    {
        if (Errors.PermissionDenied.Is(error.Message))
            throw call.Refused(error.Message);
        var text = $"region {region.Region.Id} on store {peer.StoreId}: {error.Message}";
        var reaction = RegionErrorPolicy.React(error, region, peer, Cache, keys);
        call.Failed(reaction.Problem, text, error);
        call.ReplicaResponses.Record(region.Region, peer.StoreId, answered: true, error.Message, error.NotLeader);
        if (reaction.DropStore)
            _stores.Drop(peer.StoreId);
        if (reaction.Pause is not (null or BackoffKind.ServerIsBusy))
            NoteFailure(region);
        switch (reaction.Verdict)
        {
            case RetryVerdict.OutcomeUnknown:
                call.RecordLostResponse(text);
                break;
            case RetryVerdict.Invalid:
                throw call.Invalid(text);
            case RetryVerdict.Refused:
                throw call.Refused(text, error.FlashbackInProgress?.FlashbackStartTs);
        }
        if (reaction.Pause is { } pause)
            await call.PauseAsync(pause, reaction.AtLeast).ConfigureAwait(false);
        else if (!call.TakeFreeRetry())
            await call.PauseAsync(BackoffKind.NoLeader).ConfigureAwait(false); // two stores may each name the other
    }

    private void NoteFailure(CachedRegion region)
    {
        if (region.CountFailure())
            _ = RefreshAsync(region);
    }

    /// <summary>
    /// Asks PD about a region that keeps failing, because none of the known peers may be left to name the new ones.
    /// Calls don't wait for that: an election is the more likely cause, and PD may be unavailable, too.
    /// </summary>
    private async Task RefreshAsync(CachedRegion region)
    {
        var call = environment.StartRead(
            "looking up a region",
            environment.Limits.PdAttemptTimeout,
            CancellationToken.None
        );
        try
        {
            var current = await pd.AskOnceAsync<GetRegionResponse>(call, () =>
                    new GetRegionRequest { RegionKey = region.Region.StartKey }
                )
                .ConfigureAwait(false);
            // An older epoch counts, too: the cluster may have been reverted to an older state.
            if (
                current?.Region is { } found
                && (found.Id != region.Region.Id || !found.RegionEpoch.Equals(region.Region.RegionEpoch))
            )
                Cache.Drop(region);
        }
        catch (Exception)
        {
            // The region stays as it is; further failures ask again.
        }
        finally
        {
            region.ForgetFailures();
        }
    }

    /// <summary>Returns the time that a large request gets to cross narrow links: 2 s for each MiB.</summary>
    private static TimeSpan TransferTimeOf(IRegionRequest request) =>
        TimeSpan.FromMilliseconds(125 * (request.CalculateSize() / (64 << 10)));

    private TimeSpan TimeoutOf(IRegionRequest request) =>
        request switch
        {
            RawScanRequest
            or RawBatchScanRequest
            or RawDeleteRangeRequest
            or RawChecksumRequest
            or SplitRegionRequest
            or ScanRequest
            or ResolveLockRequest
            or IBulkRequest
            or FlashbackToVersionRequest => environment.Limits.SlowAttemptTimeout,
            // These can't be retried, so an early timeout would only make their outcome unknown.
            RawCASRequest or RawPutRequest or RawDeleteRequest or RawBatchPutRequest or RawBatchDeleteRequest =>
                Durations.Max(environment.Limits.AttemptTimeout, environment.Limits.SlowAttemptTimeout),
            _ => environment.Limits.AttemptTimeout,
        };

    /// <summary>Loads regions from PD until one of them is the wanted one.</summary>
    private async ValueTask<CachedRegion> LoadAsync(Call call, Func<CachedRegion?> find, Func<Task<CachedRegion?>> ask)
    {
        while (true)
        {
            if (await _loads.FindOrAskAsync(call, find, ask).ConfigureAwait(false) is { } region)
                return region;
            call.Failed(FailureKind.Other, "PD knows no region for this key yet");
            await call.PauseAsync(BackoffKind.RegionMiss).ConfigureAwait(false);
        }
    }

    private async Task<CachedRegion?> AskForAsync(Call call, ByteString requestKey)
    {
        var start = keys.ToRegionKey(requestKey);
        var stale = Cache.FindStale(requestKey);
        var response = await AskAsync<ScanRegionsResponse>(call, stale, () =>
                new ScanRegionsRequest { StartKey = start, Limit = environment.Limits.RegionsPerLoad }
            )
            .ConfigureAwait(false);
        if (response is null)
            return RestoreToCache(stale!);
        CachedRegion? found = null;
        foreach (var info in response.Regions)
            if (AddToCache(call, info.Region_, info.Leader) is { } region && region.Contains(requestKey))
                found = region;
        return found;
    }

    private async Task<CachedRegion?> AskForBelowAsync(Call call, ByteString end)
    {
        var key = end.IsEmpty ? AboveAllKeys : keys.ToRegionKey(end);
        var stale = Cache.FindStaleBelow(end);
        var response = await AskAsync<GetRegionResponse>(call, stale, () => new GetRegionRequest { RegionKey = key })
            .ConfigureAwait(false);
        if (response is null)
            return RestoreToCache(stale!);
        if (AddToCache(call, response.Region, response.Leader) is { } holding && holding.ContainsBelow(end))
            return holding;
        response = await pd.AskAsync<GetRegionResponse>(call, () => new GetPrevRegionRequest { RegionKey = key })
            .ConfigureAwait(false);
        return AddToCache(call, response.Region, response.Leader) is { } previous && previous.ContainsBelow(end)
            ? previous
            : null;
    }

    /// <summary>
    /// Asks PD about a region. While PD is unavailable, stores continue to work, and the client uses the regions that
    /// it knew last. Errors from the stores correct these as far as possible.
    /// </summary>
    /// <returns>Null if PD is unavailable and <paramref name="stale"/> can be used instead.</returns>
    private async Task<TResponse?> AskAsync<TResponse>(Call call, CachedRegion? stale, Func<IPdRequest> build)
        where TResponse : class, IPdResponse =>
        stale is null
            ? await pd.AskAsync<TResponse>(call, build).ConfigureAwait(false)
            : await pd.AskOnceAsync<TResponse>(call, build).ConfigureAwait(false);

    private CachedRegion RestoreToCache(CachedRegion stale)
    {
        Cache.Insert(stale);
        return stale;
    }

    /// <returns>
    /// The region, even if the cache knows a newer one that overlaps it: the store then responds with the current
    /// regions.
    /// </returns>
    private CachedRegion? AddToCache(Call call, Metapb.Region? region, Metapb.Peer? leader)
    {
        try
        {
            if (region is null || CachedRegion.Create(keys, region, leader) is not { } known)
                return null;
            Cache.Insert(known);
            return known;
        }
        catch (FormatException e)
        {
            throw call.Refused(
                $"region {region!.Id} begins or ends at a key that is not transactional ({e.Message}): "
                    + "does this cluster store raw keys?"
            );
        }
    }
}
