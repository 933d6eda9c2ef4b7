using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Stress.Check;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Runs Percolator transactions with real requests. They commit in two phases, asynchronously, or in one phase.
/// Sometimes the client dies between two requests, and other clients have to commit or roll back its transaction.
/// </summary>
internal abstract class TransactionClient(StoreCluster cluster, string name)
{
    private readonly TxnCaller _requests = new(cluster, name);

    /// <summary>
    /// The keys that the current transaction has locked in force-lock mode, which succeeds in spite of newer versions,
    /// and the for-update timestamps of the locks.
    /// </summary>
    private readonly Dictionary<ByteString, ulong> _forced = [];

    /// <summary>Thrown when the versions that a snapshot needs may have been garbage-collected.</summary>
    private sealed class TooOldException : Exception;

    /// <summary>Whether the client has read everything once more at the end of the run.</summary>
    public bool IsDone { get; private set; }

    protected StoreCluster Cluster => cluster;

    protected World World => cluster.World;

    /// <summary>
    /// Starts the client. All code below runs on the simulation's only thread, which also decides when an awaiting
    /// method continues.
    /// </summary>
    public async void Start()
    {
        try
        {
            while (!cluster.ClientsAreDone)
            {
                await _requests.PauseAsync(cluster.Profile.ThinkTime);
                await TryAsync(
                    World.Chance(0.4) ? async () => await AuditAsync(await PickTimestampAsync()) : TransactAsync
                );
            }

            while (!await TryAsync(async () => await AuditAsync(await _requests.TimestampAsync())))
            {
                // The last GC may still be running, and remove versions that this snapshot needs. Retry with a new
                // timestamp.
            }

            IsDone = true;
        }
        catch (ViolationException violation)
        {
            cluster.Violation ??= violation.Message;
        }
    }

    /// <summary>Reads everything at one timestamp.</summary>
    protected abstract Task AuditAsync(ulong timestamp);

    protected abstract Task TransactAsync();

    private async Task<bool> TryAsync(Func<Task> transaction)
    {
        try
        {
            await transaction();
            return true;
        }
        catch (TooOldException)
        {
            World.Coverage.Count("transactions: snapshots that were too old");
            return false;
        }
    }

    // ---- transactions

    protected Task<ulong> TimestampAsync() => _requests.TimestampAsync();

    /// <summary>
    /// Returns a new timestamp, or the safe timestamp of a random store, up to which its replicas answer stale reads.
    /// </summary>
    private async Task<ulong> PickTimestampAsync()
    {
        var safeTs = SafeTsOf(World.Pick(cluster.Stores));
        return safeTs != 0 && World.Chance(0.7) ? safeTs : await _requests.TimestampAsync();
    }

    private static ulong SafeTsOf(SimStore store) =>
        store.IsUp ? store.Progress.SafeTsOf(ByteString.Empty, ByteString.Empty) : 0;

    /// <summary>
    /// Reads keys at the start timestamp, or locks them first and reads their newest values, which no other transaction
    /// can change before the commit.
    /// </summary>
    /// <param name="keys">The keys to read. The first one is the primary.</param>
    /// <returns>
    /// The timestamp of the last lock, or 0 without locks, and the values, null for keys without one. Null if a lock
    /// failed or the client died.
    /// </returns>
    protected async Task<(ulong ForUpdate, List<string?> Values)?> ReadAsync(
        ulong start,
        IReadOnlyList<ByteString> keys,
        bool isPessimistic
    )
    {
        var values = new List<string?>();
        var forUpdate = 0ul;
        _forced.Clear();
        foreach (var key in keys)
        {
            if (!isPessimistic)
            {
                values.Add(await ReadAsync(key, start));
                continue;
            }

            forUpdate = await _requests.TimestampAsync();
            var isForced = Prefers(0.3);
            var response = await AskAsync<PessimisticLockResponse>(
                key,
                new PessimisticLockRequest
                {
                    Mutations =
                    {
                        new Mutation { Op = Op.PessimisticLock, Key = key },
                    },
                    PrimaryLock = keys[0],
                    StartVersion = start,
                    ForUpdateTs = forUpdate,
                    LockTtl = LockTtl,
                    ReturnValues = true,
                    WaitTimeout = Prefers(0.5) ? (long)(cluster.Timeout * 2).TotalMilliseconds : -1,
                    IsFirstLock = key == keys[0],
                    WakeUpMode = isForced
                        ? PessimisticLockWakeUpMode.WakeUpModeForceLock
                        : PessimisticLockWakeUpMode.WakeUpModeNormal,
                }
            );
            if (response is not { Errors.Count: 0 })
            {
                await GiveUpAsync(start, keys, response?.Errors);
                return null;
            }

            if (isForced)
            {
                var found = response.Results[0];
                _forced[key] = forUpdate = Math.Max(forUpdate, found.LockedWithConflictTs);
                values.Add(found.Existence ? found.Value.ToStringUtf8() : null);
                if (found.LockedWithConflictTs != 0)
                    await CheckCommittedAsync(key, forUpdate, values[^1]);
            }
            else
            {
                values.Add(response.NotFounds[0] ? null : response.Values[0].ToStringUtf8());
            }

            if (Dies())
                return null;
        }

        if (isPessimistic)
            World.Coverage.Count("transactions: all keys locked");
        // Give other transactions time to interfere.
        await _requests.PauseAsync(cluster.Profile.ThinkTime);
        return (forUpdate, values);
    }

    /// <summary>Checks a value that a lock request may have got before its commit was replicated.</summary>
    private async Task CheckCommittedAsync(ByteString key, ulong forUpdate, string? value)
    {
        World.Coverage.Count("transactions: locks in spite of a conflict");
        if (!cluster.Profile.HasHotKeys || World.Chance(0.5))
            return;
        // The version may be one above PD's last timestamp.
        await _requests.TimestampAsync();
        var committed = await ReadAsync(key, forUpdate);
        cluster.Checker.Check(committed == value, () => $"{name} has locked {value}, but {committed} is committed");
    }

    /// <summary>Draws a choice that leads to a lock handover.</summary>
    protected bool Prefers(double usualChance) => World.Chance(cluster.Profile.HasHotKeys ? 0.9 : usualChance);

    /// <summary>
    /// Rolls back the transaction, and resolves the lock that stopped it. Reads ignore pessimistic locks, so those of
    /// dead clients would otherwise stay forever.
    /// </summary>
    private async Task<HistoryOutcome> GiveUpAsync(
        ulong start,
        IEnumerable<ByteString> keys,
        IReadOnlyList<KeyError>? errors
    )
    {
        World.Coverage.Count("transactions: given up");
        if (errors?.FirstOrDefault()?.Abort.Contains("PessimisticLockNotFound", StringComparison.Ordinal) == true)
            World.Coverage.Count("transactions: a lost lock was noticed");
        var outcome = await RollBackAsync(start, keys);
        if (errors?.FirstOrDefault()?.Locked is { } found)
            await ResolveAsync(found, start);
        return outcome;
    }

    /// <param name="mutations">The mutations to commit. The key of the first one is the primary.</param>
    /// <param name="forUpdate">The timestamp of the last pessimistic lock, or 0 if the keys are not locked.</param>
    protected Task<HistoryOutcome> CommitAsync(ulong start, IReadOnlyList<Mutation> mutations, ulong forUpdate = 0)
    {
        var isOneRegion = mutations.Select(m => Region(m.Key)?.Id).Distinct().Count() == 1;
        return forUpdate == 0 && isOneRegion && World.Chance(0.5)
            ? AutoCommitAsync(start, mutations)
            : CommitInPhasesAsync(start, mutations, isAsync: World.Chance(0.5), forUpdate);
    }

    private async Task<HistoryOutcome> AutoCommitAsync(ulong start, IReadOnlyList<Mutation> mutations)
    {
        var request = Prewrite(start, mutations);
        request.Mutations.AddRange(mutations);
        request.TryOnePc = true;
        var response = await AskAsync<PrewriteResponse>(mutations[0].Key, request, tries: 1);
        if (response is not { Errors.Count: 0 })
        {
            World.Coverage.Count("transactions: given up");
            return response is null ? HistoryOutcome.Unknown : HistoryOutcome.Failed;
        }

        if (response.OnePcCommitTs != 0)
        {
            World.Coverage.Count("transactions: commits in one phase");
            return HistoryOutcome.Ok;
        }

        return Dies()
            ? HistoryOutcome.Unknown
            : await CommitLocksAsync(start, await _requests.TimestampAsync(), mutations);
    }

    private async Task<HistoryOutcome> CommitInPhasesAsync(
        ulong start,
        IReadOnlyList<Mutation> mutations,
        bool isAsync,
        ulong forUpdate
    )
    {
        var commit = 0ul;
        foreach (var mutation in mutations)
        {
            if (Dies())
                return HistoryOutcome.Unknown;
            var request = Prewrite(start, mutations);
            request.Mutations.Add(mutation);
            request.UseAsyncCommit = isAsync;
            request.ForUpdateTs = forUpdate;
            if (forUpdate != 0)
                request.PessimisticActions.Add(PrewriteRequest.Types.PessimisticAction.DoPessimisticCheck);
            if (forUpdate != 0 && _forced.TryGetValue(mutation.Key, out var lockedAt))
                request.ForUpdateTsConstraints.Add(
                    new PrewriteRequest.Types.ForUpdateTSConstraint { ExpectedForUpdateTs = lockedAt }
                );
            if (isAsync && mutation == mutations[0])
                request.Secondaries.AddRange(mutations.Skip(1).Select(m => m.Key));
            var response = await AskAsync<PrewriteResponse>(mutation.Key, request);
            if (response is not { Errors.Count: 0 })
            {
                // An earlier attempt may have written the last lock, which commits an async transaction. Other clients
                // may have found all locks, so they decide the outcome.
                return isAsync && mutation == mutations[^1]
                    ? HistoryOutcome.Unknown
                    : await GiveUpAsync(start, mutations.Select(m => m.Key), response?.Errors);
            }

            isAsync &= response.MinCommitTs != 0;
            commit = Math.Max(commit, response.MinCommitTs);
        }

        // An async transaction is committed as soon as all its locks are written.
        var outcome = isAsync ? HistoryOutcome.Ok : HistoryOutcome.Unknown;
        if (Dies())
            return outcome;
        World.Coverage.Count(isAsync ? "transactions: async commits" : "transactions: commits in two phases");
        var told = await CommitLocksAsync(
            start,
            isAsync ? commit : await _requests.TimestampAsync(),
            mutations,
            isAsync
        );
        return isAsync ? outcome : told;
    }

    /// <summary>
    /// Rolls back a transaction that cannot be committed. The primary comes first, because its state decides the
    /// outcome.
    /// </summary>
    private async Task<HistoryOutcome> RollBackAsync(ulong start, IEnumerable<ByteString> keys)
    {
        var outcome = HistoryOutcome.Unknown;
        foreach (var key in keys)
        {
            var response = await AskAsync<BatchRollbackResponse>(
                key,
                new BatchRollbackRequest { StartVersion = start, Keys = { key } }
            );
            if (response is not { Error: null })
                break;
            outcome = HistoryOutcome.Failed;
            if (Dies())
                break;
        }

        return outcome;
    }

    private async Task<HistoryOutcome> CommitLocksAsync(
        ulong start,
        ulong commit,
        IReadOnlyList<Mutation> mutations,
        bool isAsync = false
    )
    {
        var outcome = HistoryOutcome.Unknown;
        foreach (var mutation in mutations)
        {
            var response = await AskAsync<CommitResponse>(
                mutation.Key,
                new CommitRequest
                {
                    StartVersion = start,
                    CommitVersion = commit,
                    Keys = { mutation.Key },
                    UseAsyncCommit = isAsync,
                }
            );
            // Another client has rolled this transaction back, or pushed its min commit timestamp. Give up:
            // the primary decides the outcome.
            if (response is not { Error: null })
                break;
            outcome = HistoryOutcome.Ok;
            if (Dies())
                break;
        }

        return outcome;
    }

    private bool Dies()
    {
        if (!World.Chance(0.05))
            return false;
        World.Coverage.Count("transactions: a client died before the end");
        return true;
    }

    // ---- reads, and the locks that they meet

    /// <returns>The value, or null if the key has none.</returns>
    protected async Task<string?> ReadAsync(ByteString key, ulong timestamp)
    {
        while (true)
        {
            var get = new GetRequest { Key = key, Version = timestamp };
            var response = await AskReplicaAsync(get) ?? await AskAsync<GetResponse>(key, get);
            if (response is { Error: null })
                return response.NotFound ? null : response.Value.ToStringUtf8();
            if (response is not null && BelowSafePointError.Is(response.Error.Abort))
                throw new TooOldException();
            if (response?.Error.Locked is { } found)
                await ResolveAsync(found, timestamp);
            await _requests.PauseAsync(0.2);
        }
    }

    /// <summary>
    /// Sends a read to a random peer. A follower asks its leader for the read index, unless it is a stale read.
    /// </summary>
    /// <returns>Null if the caller has to ask the leader.</returns>
    private async Task<GetResponse?> AskReplicaAsync(GetRequest get)
    {
        if (World.Chance(0.4) || cluster.Pd.Regions.FindByKey(RegionKeys.FromTxnKey(get.Key)) is not { } known)
            return null;
        var peer = World.Pick(known.Region.Peers);
        var request = TxnCaller.At(get, known.Region, peer);
        var isStale = request.Context.StaleRead = World.Chance(
            cluster.Stores.Exists(s => SafeTsOf(s) >= get.Version) ? 0.8 : 0.05
        );
        request.Context.ReplicaRead = !isStale;
        var response = (GetResponse?)await _requests.SendAsync(cluster.Store(peer.StoreId), request);
        if (response?.RegionError?.DataIsNotReady is not null)
            World.Coverage.Count("transactions: stale reads not ready");
        if (response is not { RegionError: null })
            return null;
        if (isStale)
            World.Coverage.Count("transactions: stale reads answered");
        else if (peer.Id != known.Leader?.Id)
            World.Coverage.Count("transactions: reads answered by a follower");
        return response;
    }

    private async Task ResolveAsync(LockInfo found, ulong reader, bool forceSyncCommit = false)
    {
        // A client estimates the current time, and may be ahead of PD.
        var ahead = TimestampLayout.Compose(World.Random.Next((int)cluster.Timeout.TotalMilliseconds), 0);
        var status = await AskAsync<CheckTxnStatusResponse>(
            found.PrimaryLock,
            new CheckTxnStatusRequest
            {
                PrimaryKey = found.PrimaryLock,
                LockTs = found.LockVersion,
                CallerStartTs = reader,
                CurrentTs = await _requests.TimestampAsync() + (ulong)ahead,
                RollbackIfNotExist = true,
                ForceSyncCommit = forceSyncCommit,
            }
        );
        if (status is not { Error: null } || Dies())
            return;
        var commit = status.CommitVersion;
        if (status.LockTtl > 0)
        {
            if (forceSyncCommit || status.LockInfo is not { UseAsyncCommit: true } primary || !IsExpired(primary))
                return;
            commit = primary.MinCommitTs;
            foreach (var secondary in primary.Secondaries)
            {
                var response = await AskAsync<CheckSecondaryLocksResponse>(
                    secondary,
                    new CheckSecondaryLocksRequest { StartVersion = primary.LockVersion, Keys = { secondary } }
                );
                if (response is not { Error: null })
                    return;
                if (response.Locks is [{ UseAsyncCommit: false }])
                {
                    World.Coverage.Count("transactions: an async commit fell back half-way");
                    await ResolveAsync(found, reader, forceSyncCommit: true);
                    return;
                }

                if (response.Locks is not [var other])
                {
                    // The transaction is already decided.
                    commit = response.CommitTs;
                    break;
                }

                commit = Math.Max(commit, other.MinCommitTs);
            }
        }

        World.Coverage.Count(
            commit == 0
                ? "transactions: locks of other clients rolled back"
                : "transactions: locks of other clients committed"
        );
        foreach (var key in new[] { found.PrimaryLock, found.Key }.Distinct())
        {
            if (Dies())
                return;
            await AskAsync<ResolveLockResponse>(
                key,
                new ResolveLockRequest
                {
                    StartVersion = found.LockVersion,
                    CommitVersion = commit,
                    Keys = { key },
                }
            );
        }
    }

    private bool IsExpired(LockInfo found) =>
        TimestampLayout.Physical((long)found.LockVersion) + (long)found.LockTtl < (long)World.Now.TotalMilliseconds;

    // ---- requests

    private PrewriteRequest Prewrite(ulong start, IReadOnlyList<Mutation> mutations) =>
        new()
        {
            StartVersion = start,
            PrimaryLock = mutations[0].Key,
            LockTtl = LockTtl,
            TxnSize = (ulong)mutations.Count,
        };

    private ulong LockTtl => (ulong)(cluster.Timeout * 5).TotalMilliseconds;

    protected static Mutation Put(ByteString key, string value) =>
        new()
        {
            Op = Op.Put,
            Key = key,
            Value = ByteString.CopyFromUtf8(value),
        };

    private Protocol.Metapb.Region? Region(ByteString key) =>
        cluster.Pd.Regions.FindByKey(RegionKeys.FromTxnKey(key))?.Region;

    /// <returns>Null if no attempt was answered.</returns>
    private Task<T?> AskAsync<T>(ByteString key, IRegionRequest request, int tries = 20)
        where T : class, IRegionResponse => _requests.TryAsync<T>(RegionKeys.FromTxnKey(key), _ => request, tries);
}
