using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using static TiKvActors.Placement.Etcd.EtcdException;

namespace TiKvActors.Placement.Etcd;

/// <summary>
/// Executes requests on the keys and leases in memory, and collects their changes for the journal. The journal holds
/// results, not requests, so a recovery doesn't depend on settings, time or random numbers.
/// </summary>
/// <param name="random">The source of the ids of leases.</param>
internal sealed class EtcdStore(EtcdConfig config, Random random)
{
    private const long MinTtlSeconds = 2;
    private const long MaxTtlSeconds = 9_000_000_000;

    private EtcdChanged _changes = new();

    public EtcdKeyTable Keys { get; } = new();

    internal LeaseTable Leases { get; } = new();

    /// <summary>The approximate size of what <see cref="TakeChanges"/> would return.</summary>
    public long ChangedBytes { get; private set; }

    private long UsedBytes => Keys.Bytes + (long)Leases.Count * EtcdConfig.OverheadBytes;

    // ---- The journal

    /// <returns>The changes since the last call; null if none.</returns>
    public EtcdChanged? TakeChanges()
    {
        var taken = _changes;
        _changes = new EtcdChanged();
        ChangedBytes = 0;
        return taken is { Keys.Count: 0, Leases.Count: 0, CompactRevision: 0 } ? null : taken;
    }

    /// <summary>
    /// Returns the change that skips all revisions that any history can have used by a time: one for each microsecond.
    /// </summary>
    public static EtcdChanged SkipUntil(DateTimeOffset time) =>
        new() { SkipsTo = time.ToUnixTimeMilliseconds() * TimeSpan.MicrosecondsPerMillisecond };

    /// <summary>Replays the changes of an earlier incarnation.</summary>
    public void Replay(EtcdChanged changes)
    {
        foreach (var pair in changes.Keys)
            Keys.Write(pair);
        foreach (var lease in changes.Leases)
            Leases.Set(lease);
        if (changes.CompactRevision > 0)
            Keys.Compact(changes.CompactRevision);
        Keys.SkipTo(changes.SkipsTo);
    }

    public EtcdSnapshot ToSnapshot()
    {
        var snapshot = Keys.ToSnapshot();
        snapshot.Leases.AddRange(Leases.All);
        return snapshot;
    }

    public void Restore(EtcdSnapshot snapshot)
    {
        Keys.Restore(snapshot);
        foreach (var lease in snapshot.Leases)
            Leases.Set(lease);
    }

    // ---- Requests

    /// <summary>Executes any request but a poll. A request that fails changes nothing.</summary>
    /// <returns>The response, without its header.</returns>
    public EtcdResponse Execute(EtcdRequest request)
    {
        var revision = Keys.Revision;
        try
        {
            var response = Dispatch(request);
            foreach (var change in Keys.EventsFrom(revision + 1))
            {
                _changes.Keys.Add(change.Kv);
                ChangedBytes += EtcdKeyTable.SizeOf(change.Kv);
            }

            return response;
        }
        catch (EtcdException e)
        {
            Keys.RollBack(revision);
            return new EtcdResponse { Error = e.Error };
        }
    }

    /// <summary>
    /// Drops the oldest events if the history is too large. It drops a quarter, so that this is seldom needed.
    /// </summary>
    public void LimitHistory()
    {
        if (Keys.HistoryBytes > config.HistoryBytes && Keys.CompactRevision < Keys.Revision)
            Compact(Keys.OldestRevisionWithin(config.HistoryBytes / 4 * 3));
    }

    private EtcdResponse Dispatch(EtcdRequest request) =>
        request switch
        {
            { Operation: { } operation } => new() { Operation = Transact(operation) },
            { Compact.Revision: var revision } => Compact(revision),
            { Grant: { } grant } => new() { Grant = Grant(grant) },
            { Revoke.ID: var id } => Revoke(id),
            { KeepAlive.ID: var id } => new()
            {
                KeepAlive = new() { ID = id, TTL = Leases.Find(id)?.TtlSeconds ?? 0 },
            },
            { TimeToLive: { } query } => new() { TimeToLive = Describe(query) },
            { Leases: not null } => new()
            {
                Leases = new() { Leases = { Leases.All.Select(lease => new LeaseStatus { ID = lease.Id }) } },
            },
            _ => throw new EtcdException(EtcdError.UnknownRequest),
        };

    private ResponseOp Transact(RequestOp operation)
    {
        EtcdRequestRules.Check(operation);
        var usedBefore = UsedBytes;
        var response = new EtcdTransaction(Keys, Leases).Execute(operation);
        // The quota may have been lowered. Requests that need no more space are always accepted.
        ThrowIf(UsedBytes > Math.Max(config.QuotaBytes, usedBefore), EtcdError.NoSpace);
        return response;
    }

    private EtcdResponse Compact(long revision)
    {
        ThrowIf(revision <= Keys.CompactRevision, EtcdError.Compacted);
        ThrowIf(revision > Keys.Revision, EtcdError.FutureRevision);
        Keys.Compact(revision);
        _changes.CompactRevision = revision;
        return new EtcdResponse();
    }

    private LeaseGrantResponse Grant(LeaseGrantRequest request)
    {
        ThrowIf(request.TTL > MaxTtlSeconds, EtcdError.TtlTooLarge);
        ThrowIf(Leases.Find(request.ID) is not null, EtcdError.LeaseExists);
        ThrowIf(UsedBytes + EtcdConfig.OverheadBytes > config.QuotaBytes, EtcdError.NoSpace);
        var lease = new EtcdLease { Id = request.ID, TtlSeconds = Math.Max(request.TTL, MinTtlSeconds) };
        while (lease.Id == 0 || Leases.Find(lease.Id) is not null)
            lease.Id = random.NextInt64();
        Change(lease);
        return new LeaseGrantResponse { ID = lease.Id, TTL = lease.TtlSeconds };
    }

    private EtcdResponse Revoke(long id)
    {
        ThrowIf(Leases.Find(id) is null, EtcdError.LeaseNotFound);
        var revision = Keys.Revision + 1;
        foreach (var key in Keys.KeysOf(id))
            Keys.Delete(key, revision);
        Change(new EtcdLease { Id = id });
        return new EtcdResponse();
    }

    private LeaseTimeToLiveResponse Describe(LeaseTimeToLiveRequest request) =>
        Leases.Find(request.ID) is { } lease
            ? new()
            {
                ID = lease.Id,
                TTL = Leases.SecondsLeft(lease.Id),
                GrantedTTL = lease.TtlSeconds,
                Keys = { request.Keys ? Keys.KeysOf(lease.Id) : [] },
            }
            : new() { ID = request.ID, TTL = -1 };

    private void Change(EtcdLease lease)
    {
        Leases.Set(lease);
        _changes.Leases.Add(lease);
        ChangedBytes += EtcdConfig.OverheadBytes;
    }
}
