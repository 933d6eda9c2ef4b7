using TiKvActors.Protocol;

namespace TiKvActors.Placement.SafePoints;

/// <param name="Txn">The transaction safe point once <paramref name="Event"/> is applied.</param>
/// <param name="Gc">The GC safe point once <paramref name="Event"/> is applied.</param>
/// <param name="Event">The event to persist; null if nothing changes.</param>
/// <param name="Blocker">The barrier that keeps the transaction safe point below the target; null if none.</param>
/// <param name="Refusal">Why the request is invalid; null if it is valid.</param>
internal readonly record struct SafePointDecision(
    ulong Txn,
    ulong Gc,
    SafePointsChanged? Event = null,
    GcBarrier? Blocker = null,
    string? Refusal = null
);

/// <summary>
/// The safe points and barriers that keep old versions readable. No transaction may read below <see cref="Txn"/>.
/// Versions that no read at or above <see cref="Gc"/> needs may be removed. Both safe points only grow. A barrier
/// blocks <see cref="Txn"/> until the barrier is removed or expires, and can't be set below it. The older API calls
/// these service safe points: the one of <see cref="GcWorker"/> is <see cref="Txn"/>, every other one is a barrier.
/// Timestamps have the format of <see cref="TimestampLayout"/>. The caller passes in the wall clock, in Unix
/// milliseconds. Does no I/O. Invariant: <c>Gc &lt;= Txn &lt;= Ts</c> of every barrier. Compare PD's pkg/gc.
/// </summary>
internal sealed class SafePointTable
{
    public const string GcWorker = "gc_worker";

    /// <summary>The barrier that keeps PD's own GC behind that of a client. It doesn't block clients.</summary>
    public const string ClientGc = "client-gc";

    private const string TidbTransactions = "tidb-transactions";

    /// <summary>The maximum length of a barrier's id, in characters.</summary>
    public const int MaxIdLength = 256;

    /// <summary>A barrier with at least this TTL never expires, as in TiKV's PD.</summary>
    private const long MaxTtlSeconds = long.MaxValue / 1_000_000_000;

    private readonly SortedDictionary<string, GcBarrier> _barriers = new(StringComparer.Ordinal);

    public ulong Txn { get; private set; }

    public ulong Gc { get; private set; }

    /// <summary>
    /// The start of the oldest transaction of the TiDB servers in keyspaces; null if none. It counts as a barrier, but
    /// is not durable: etcd's store has it.
    /// </summary>
    public ulong? OldestTidbTs { get; set; }

    /// <summary>Returns the barriers that have not expired, the lowest first.</summary>
    public IEnumerable<GcBarrier> Barriers(long wall)
    {
        var barriers = _barriers.Values.Where(b => !IsExpired(b, wall));
        if (OldestTidbTs is { } oldest)
            barriers = barriers.Append(new GcBarrier { Id = TidbTransactions, Ts = Math.Max(oldest - 1, Txn) });
        return barriers.OrderBy(b => b.Ts);
    }

    public GcBarrier? Find(string id) => _barriers.GetValueOrDefault(id);

    /// <returns>
    /// The remaining seconds, rounded down; <see cref="long.MaxValue"/> if the barrier never expires.
    /// </returns>
    public static long TtlSeconds(GcBarrier barrier, long wall) =>
        barrier.ExpiresAt == 0 ? long.MaxValue : Math.Max(0, barrier.ExpiresAt - wall) / 1000;

    /// <summary>Advances the transaction safe point to the target, or to the lowest barrier below it.</summary>
    /// <param name="isOfClient">Ignores <see cref="ClientGc"/>. <see cref="MoveClientBarrier"/> must follow.</param>
    public SafePointDecision AdvanceTxn(ulong target, long wall, bool isOfClient = false)
    {
        if (target < Txn)
            return Refuse($"the transactions' safe point cannot decrease from {Txn} to {target}");
        // Remove the expired barriers in the same event. Otherwise they would become valid again if the clock moved
        // backwards.
        var expired = Expired(wall);
        var blocker = Barriers(wall).FirstOrDefault(b => b.Ts < target && !(isOfClient && b.Id == ClientGc));
        var reached = blocker?.Ts ?? target;
        var changes = reached > Txn || expired.Count > 0;
        return new(reached, Gc, changes ? Changed(reached, Gc, removed: expired) : null, blocker);
    }

    public SafePointDecision AdvanceGc(ulong target)
    {
        if (target < Gc)
            return Refuse($"the GC safe point cannot decrease from {Gc} to {target}");
        if (target > Txn)
            return Refuse(
                $"the GC safe point cannot be {target}: it must not be above the transactions' safe point {Txn}"
            );
        return new(Txn, target, target > Gc ? Changed(Txn, target) : null);
    }

    /// <summary>
    /// Advances both safe points together, for clients that know only one. A target below the current safe point
    /// changes nothing. <see cref="MoveClientBarrier"/> must follow.
    /// </summary>
    public SafePointDecision AdvanceBoth(ulong target, long wall)
    {
        var advance = AdvanceTxn(Math.Max(target, Txn), wall, isOfClient: true);
        var gc = Math.Max(Gc, Math.Min(target, advance.Txn));
        if (gc == Gc)
            return new(Txn, Gc, Blocker: advance.Blocker);
        return new(
            advance.Txn,
            gc,
            Changed(advance.Txn, gc, removed: advance.Event?.RemovedBarrierIds),
            advance.Blocker
        );
    }

    /// <summary>Adds <see cref="ClientGc"/> for a day to the decision about a client's request.</summary>
    /// <param name="target">The safe point that the client wants. Null removes the barrier.</param>
    public SafePointDecision MoveClientBarrier(SafePointDecision decision, ulong? target, long wall)
    {
        if (target is null && Find(ClientGc) is null)
            return decision;
        var change = decision.Event ?? Changed(decision.Txn, decision.Gc);
        if (target is { } ts)
            change.Barriers.Add(
                new GcBarrier
                {
                    Id = ClientGc,
                    Ts = Math.Max(ts, decision.Txn),
                    ExpiresAt = wall + TimeSpan.MillisecondsPerDay,
                }
            );
        else
            change.RemovedBarrierIds.Add(ClientGc);
        return decision with { Event = change };
    }

    /// <summary>
    /// Sets a barrier, replaces one with the same id, and removes expired barriers. Always persists an event, even if
    /// nothing changes: a superseded PD can't persist it, and so can't promise a barrier that the new PD doesn't know.
    /// </summary>
    public SafePointDecision SetBarrier(string id, ulong ts, long ttlSeconds, long wall)
    {
        if (ValidateBarrierId(id) is { } reason)
            return Refuse(reason);
        // Users choose ids, and administrators see them in their terminals.
        if (id.Any(char.IsControl))
            return Refuse("a barrier's id must not contain control characters");
        if (ttlSeconds <= 0)
            return Refuse($"barrier {id} has a TTL of {ttlSeconds} s, which must be positive");
        if (ts < Txn)
            return Refuse($"barrier {id} at {ts} would be below the transactions' safe point {Txn}");
        var barrier = new GcBarrier
        {
            Id = id,
            Ts = ts,
            ExpiresAt = ttlSeconds < MaxTtlSeconds ? wall + (ttlSeconds * 1000) : 0,
        };
        return new(Txn, Gc, Changed(Txn, Gc, barrier, Expired(wall)));
    }

    /// <summary>Removes a barrier, if it exists. Always persists an event, as <see cref="SetBarrier"/> does.</summary>
    public SafePointDecision RemoveBarrier(string id) =>
        ValidateBarrierId(id) is { } reason ? Refuse(reason) : new(Txn, Gc, Changed(Txn, Gc, removed: [id]));

    public void Apply(SafePointsChanged change)
    {
        Txn = change.TxnSafePoint;
        Gc = change.GcSafePoint;
        foreach (var id in change.RemovedBarrierIds)
            _barriers.Remove(id);
        foreach (var barrier in change.Barriers)
            _barriers[barrier.Id] = barrier;
    }

    /// <returns>A single event that rebuilds the current state.</returns>
    public SafePointsChanged ToSnapshot() =>
        new()
        {
            TxnSafePoint = Txn,
            GcSafePoint = Gc,
            Barriers = { _barriers.Values },
        };

    private List<string> Expired(long wall) => [.. _barriers.Values.Where(b => IsExpired(b, wall)).Select(b => b.Id)];

    private static bool IsExpired(GcBarrier barrier, long wall) => barrier.ExpiresAt != 0 && wall > barrier.ExpiresAt;

    private static string? ValidateBarrierId(string id) =>
        id switch
        {
            "" => "a barrier needs an id",
            GcWorker => $"a barrier cannot have the id {GcWorker}, which stands for the transactions' safe point",
            TidbTransactions => $"the barrier {TidbTransactions} follows TiDB's oldest transaction: end that instead",
            { Length: > MaxIdLength } => $"the barrier's id has {id.Length} characters, the limit is {MaxIdLength}",
            _ => null,
        };

    private static SafePointsChanged Changed(
        ulong txn,
        ulong gc,
        GcBarrier? set = null,
        IEnumerable<string>? removed = null
    )
    {
        var change = new SafePointsChanged
        {
            TxnSafePoint = txn,
            GcSafePoint = gc,
            RemovedBarrierIds = { removed ?? [] },
        };
        if (set is not null)
            change.Barriers.Add(set);
        return change;
    }

    public SafePointDecision Refuse(string reason) => new(Txn, Gc, Refusal: reason);
}
