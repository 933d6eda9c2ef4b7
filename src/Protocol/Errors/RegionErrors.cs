using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using static TiKvActors.Protocol.RegionDisplayNames;

namespace TiKvActors.Protocol.Errors;

/// <summary>
/// Creates all region errors. Stores must check requests in this order: store, region, peer, leader, term, epoch, key
/// range. The order matters, because clients treat key_not_in_region as a bug, and invalidate a whole store on
/// store_not_match.
/// </summary>
internal static class RegionErrors
{
    public static Error StoreNotMatch(ulong requested, ulong actual) =>
        new()
        {
            Message = $"the request is for store {requested}, but this is store {actual}",
            StoreNotMatch = new() { RequestStoreId = requested, ActualStoreId = actual },
        };

    public static Error RegionNotFound(ulong regionId) =>
        new()
        {
            Message = $"{Describe(regionId)} not found on this store",
            RegionNotFound = new() { RegionId = regionId },
        };

    public static Error MismatchPeerId(ulong requested, ulong actual) =>
        new()
        {
            Message = $"the request is for peer {requested}, but this store has peer {actual}",
            MismatchPeerId = new() { RequestPeerId = requested, StorePeerId = actual },
        };

    /// <summary>The error for a stale read above the peer's safe timestamp.</summary>
    public static Error DataIsNotReady(ulong regionId, ulong peerId, ulong safeTs) =>
        new()
        {
            Message =
                $"data is not ready: peer {peerId} of {Describe(regionId)} "
                + $"can serve stale reads only up to timestamp {safeTs}",
            DataIsNotReady = new()
            {
                RegionId = regionId,
                PeerId = peerId,
                SafeTs = safeTs,
            },
        };

    /// <param name="leader">Null if no leader is known.</param>
    public static Error NotLeader(ulong regionId, Peer? leader) =>
        new()
        {
            Message = leader is null
                ? $"{Describe(regionId)} has no known leader"
                : $"peer is not leader of {Describe(regionId)}; "
                    + $"the leader may be peer {leader.Id} on store {leader.StoreId}",
            NotLeader = new() { RegionId = regionId, Leader = leader },
        };

    /// <summary>
    /// The error for a write during a leader transfer. It names no leader, because the leader is known only after the
    /// transfer has succeeded or was abandoned.
    /// </summary>
    public static Error LeaderTransferring(ulong regionId) =>
        new()
        {
            Message = $"the leadership of {Describe(regionId)} is being transferred",
            NotLeader = new() { RegionId = regionId },
        };

    /// <summary>
    /// The error for a request whose data this store cannot read. It is <c>not_leader</c>, because that makes clients
    /// try another replica.
    /// </summary>
    public static Error Unreadable(ulong regionId, string reason) =>
        new()
        {
            Message = $"{Describe(regionId)} could not be read: {reason}",
            NotLeader = new() { RegionId = regionId },
        };

    public static Error StaleCommand(string reason) =>
        new() { Message = $"stale command: {reason}", StaleCommand = new() };

    /// <param name="requested">The epoch in the request; null if it had none.</param>
    /// <param name="current">The regions that now cover the old range, as far as the store knows; may be empty.</param>
    public static Error EpochNotMatch(RegionEpoch? requested, IEnumerable<Region> current)
    {
        var details = new EpochNotMatch { CurrentRegions = { current } };
        var now = details.CurrentRegions.Select(r => $"{Describe(r.Id)} {Show(r.RegionEpoch)}");
        return new Error
        {
            Message = $"epoch not match: request {Show(requested)}, now {string.Join(", ", now)}",
            EpochNotMatch = details,
        };
    }

    /// <param name="key">A region key, like the region's boundaries.</param>
    public static Error KeyNotInRegion(ByteString key, Region region) =>
        new()
        {
            Message =
                $"key {KeyText.Brief(key.Span)} is not in region {region.Id} "
                + $"[{KeyText.Brief(region.StartKey.Span)}, {KeyText.Brief(region.EndKey.Span)})",
            KeyNotInRegion = new()
            {
                Key = key,
                RegionId = region.Id,
                StartKey = region.StartKey,
                EndKey = region.EndKey,
            },
        };

    public static Error ServerIsBusy(string reason, TimeSpan backoff) =>
        new()
        {
            Message = $"server is busy: {reason}",
            ServerIsBusy = new() { Reason = reason, BackoffMs = (ulong)Math.Max(0, backoff.TotalMilliseconds) },
        };

    /// <summary>The error for a write while the store accepts no more data. Nothing was written.</summary>
    public static Error DiskFull(ulong storeId, string reason) =>
        new()
        {
            Message = $"disk full on store {storeId}: {reason}",
            DiskFull = new() { StoreId = { storeId }, Reason = reason },
        };

    public static Error RaftEntryTooLarge(ulong regionId, ulong entryBytes, ulong limitBytes) =>
        new()
        {
            Message = $"raft entry too large: {entryBytes} bytes for {Describe(regionId)}, the limit is {limitBytes}",
            RaftEntryTooLarge = new() { RegionId = regionId, EntrySize = entryBytes },
        };

    /// <summary>
    /// Returns the error for a response that can never be sent. TiKV has none for that. Its clients don't retry
    /// <c>raft_entry_too_large</c>, and it can be part of any response.
    /// </summary>
    public static Error ResponseTooLarge(string reason) =>
        new()
        {
            Message = $"response too large: {reason}",
            RaftEntryTooLarge = new() { IsResponse = true },
        };

    /// <summary>A batch scan's response has no field for the key at which the scan should continue.</summary>
    public static Error BatchScanTooLarge(int maxBytes) =>
        ResponseTooLarge($"the rows exceed {maxBytes} bytes: scan fewer ranges or rows, or raise max_response_bytes");

    public static Error ReadIndexNotReady(ulong regionId, string reason) =>
        new()
        {
            Message = $"read index of {Describe(regionId)} not ready: {reason}",
            ReadIndexNotReady = new() { RegionId = regionId, Reason = reason },
        };

    public static Error ProposalInMergingMode(ulong regionId) =>
        new()
        {
            Message = $"{Describe(regionId)} is being merged",
            ProposalInMergingMode = new() { RegionId = regionId },
        };

    /// <param name="startTs">The start timestamp of the flashback.</param>
    public static Error FlashbackInProgress(ulong regionId, ulong startTs) =>
        new()
        {
            Message =
                $"{Describe(regionId)} is in flashback progress; if that was interrupted, tkv ctl diagnose says how to finish it",
            FlashbackInProgress = new() { RegionId = regionId, FlashbackStartTs = startTs },
        };

    /// <summary>
    /// Returns the error of a flashback, after which TiKV's clients don't retry, with a message about the import.
    /// </summary>
    public static Error ImportInProgress(ulong regionId, ulong importId) =>
        new()
        {
            Message =
                $"region {regionId} is closed until import {importId}, a restore or bulk load, is finished or aborted",
            FlashbackInProgress = new() { RegionId = regionId, FlashbackStartTs = importId },
        };

    public static Error ImportEnded(ulong regionId, ulong importId) =>
        new()
        {
            Message =
                $"region {regionId} does not accept import {importId}: it has ended, "
                + "or a later import has used the region"
                + $". After an unsafe recovery, run 'tkv ctl import abort {importId}' and start again",
            FlashbackNotPrepared = new() { RegionId = regionId },
        };

    public static Error FlashbackNotPrepared(ulong regionId) =>
        new()
        {
            Message = $"{Describe(regionId)} is not prepared for the flashback",
            FlashbackNotPrepared = new() { RegionId = regionId },
        };

    public static Error RegionNotInitialized(ulong regionId) =>
        new()
        {
            Message = $"peer of {Describe(regionId)} has no data yet",
            RegionNotInitialized = new() { RegionId = regionId },
        };

    /// <summary>The error for a write that was proposed, but whose outcome this store can no longer learn.</summary>
    public static Error UndeterminedResult(string reason)
    {
        var text = $"the outcome of the write is unknown: {reason}";
        return new Error
        {
            Message = text,
            UndeterminedResult = new() { Message = text },
        };
    }

    /// <summary>
    /// The error for a request whose caller has given up. The request was dropped before any work began. Clients
    /// compare the text.
    /// </summary>
    public static Error DeadlineExceeded() =>
        new()
        {
            Message = "Deadline is exceeded",
            ServerIsBusy = new() { Reason = "deadline is exceeded" },
        };

    /// <summary>An error for which there is no field. Only the message describes it.</summary>
    public static Error Other(string message) => new() { Message = message };

    private static string Show(RegionEpoch? epoch) =>
        epoch is null ? "without epoch" : $"conf_ver {epoch.ConfVer} version {epoch.Version}";
}
