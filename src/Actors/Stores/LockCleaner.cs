using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Resolves locks that crashed clients have left in regions led by this store, before other transactions have to wait
/// for them. It searches this store's own rows, without a message to a peer. The primary lock of each transaction
/// decides whether the transaction is abandoned.
/// </summary>
internal sealed class LockCleaner : UntypedActor, IWithTimers
{
    /// <summary>
    /// Asks to resolve the expired locks of regions immediately, because watchers wait. Is answered with
    /// <see cref="Blockers"/>.
    /// </summary>
    public sealed record Unblock(IReadOnlyList<Protocol.Metapb.Region> Regions);

    /// <param name="ByRegion">The oldest lock that will commit something.</param>
    public sealed record Blockers(IReadOnlyDictionary<ulong, LockRecord> ByRegion);

    /// <summary>
    /// Asks to resolve the locks of some transactions in a range of region keys, for a user who may only read.
    /// </summary>
    public sealed record Resolve(ByteString Start, ByteString End, IReadOnlySet<ulong> StartTimestamps);

    private sealed record Poll;

    private sealed record Cleaned(int Locks, Exception? Problem);

    /// <summary>The maximum number of locks resolved in one run.</summary>
    private const int MaxLocks = 512;

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(10);

    private readonly StoreContext _store;
    private readonly KeyKindClassifier _keys;
    private readonly PdTime _pdTime;
    private readonly TimeSpan _interval;
    private readonly ActorSelection _pd = Context.ActorSelection(NodePaths.LocalPd);
    private readonly RegionCaller _regions;
    private readonly CancellationTokenSource _end = new();
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private bool _isCleaning;

    /// <summary>
    /// Whether a poll has come during other work. It goes first then, so that readers can't keep it from ever running.
    /// </summary>
    private bool _isPollDue;

    /// <summary>
    /// The key at which the next run starts. Continuing there ensures that locks which can't be resolved don't hide the
    /// ones after them.
    /// </summary>
    private ByteString _next = ByteString.Empty;

    public LockCleaner(StoreContext store, KeyKindClassifier keys, PdTime pdTime, TikvSettings settings)
    {
        _store = store;
        _keys = keys;
        _pdTime = pdTime;
        _interval = settings.LockCheckInterval;
        var transport = new ActorTransport(
            Context.System,
            _pd,
            settings.Gateway,
            store.ClusterId,
            store.StoreId,
            Context.ActorSelection(NodePaths.LocalKv)
        );
        _regions = new RegionCaller(transport, RequestTimeout, _end.Token);
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart() => Timers.StartPeriodicTimer("poll", new Poll(), _interval);

    protected override void PostStop() => _end.Cancel();

    protected override void OnReceive(object message)
    {
        try
        {
            Handle(message);
        }
        catch (Exception e) when (DiskErrors.Is(e))
        {
            // The next run retries. A caller that gets no response retries its request.
            _log.LocksNotResolved(e.Message);
        }
    }

    private void Handle(object message)
    {
        switch (message)
        {
            case Poll when _keys.HasTransactions:
                _isPollDue = _isCleaning;
                if (!_isCleaning)
                    Clean(Find());
                break;
            case Unblock unblock:
                var blockers = new Dictionary<ulong, LockRecord>();
                try
                {
                    Clean(FindIn(unblock.Regions, blockers));
                }
                finally
                {
                    Sender.Tell(new Blockers(blockers));
                }

                break;
            case Resolve resolve when !_isCleaning && !_isPollDue && _keys.HasTransactions:
                Clean(FindOf(resolve));
                break;
            case Poll or Resolve:
                break;
            case RangesWithoutLocksRequest request:
                using (var snapshot = _store.Engine.NewSnapshot())
                {
                    var ranges = _keys.HasTransactions
                        ? RangesWithoutLocks.Find(_store.Progress, snapshot, request.SafePoint)
                        : [];
                    Sender.Tell(
                        new RangesWithoutLocksResponse
                        {
                            Ranges =
                            {
                                ranges.Select(r => new Protocol.Kvrpcpb.KeyRange
                                {
                                    StartKey = r.Start,
                                    EndKey = r.End,
                                }),
                            },
                        }
                    );
                }

                break;
            case Cleaned cleaned:
                _isCleaning = false;
                if (cleaned.Problem is { } problem)
                {
                    _log.LocksNotResolved(problem.Message);
                    break;
                }

                if (cleaned.Locks > 0)
                    _log.LocksResolved(cleaned.Locks);
                _store.Counters.ExpiredLocks.Add(cleaned.Locks);
                if (!_next.IsEmpty || _isPollDue)
                    Self.Tell(new Poll());
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>Returns locks whose TTL has expired, and whose transactions should therefore be checked.</summary>
    private List<LockInfo> Find()
    {
        if (_pdTime.Milliseconds is not { } time)
            return [];
        // Most runs find no expired lock.
        var led = new Lazy<Queue<Protocol.Metapb.Region>>(() =>
            new(
                _store
                    .Ranges.Owned.Where(r => _store.Counters.Leaderships.Contains(r.Id))
                    .OrderBy(r => r.StartKey, ByteStringComparer.Instance)
            )
        );
        var now = time - (long)_interval.TotalMilliseconds;
        using var snapshot = _store.Engine.NewSnapshot();
        using var reader = new MvccReader(snapshot);
        var found = reader
            .ReadLocks(_next, ByteString.Empty)
            .Where(l => ExpiryOf(l.Lock) < now)
            .Where(l => SeekRegion(led.Value, l.Key))
            .Take(MaxLocks)
            .ToList();
        _next = found.Count == MaxLocks ? found[^1].Key : ByteString.Empty;
        return [.. found.Select(l => l.Lock.ToLockInfo(l.Key.Span))];
    }

    /// <summary>Drops the regions that end before a key, and returns whether the next one contains it.</summary>
    private static bool SeekRegion(Queue<Protocol.Metapb.Region> sorted, ByteString key)
    {
        while (sorted.Count > 0 && KeyRanges.IsBelow(sorted.Peek().EndKey, key))
            sorted.Dequeue();
        return sorted.Count > 0 && KeyRanges.Contains(sorted.Peek(), key);
    }

    /// <summary>
    /// Returns the expired locks that block the regions' safe timestamps, and records each region's oldest lock.
    /// </summary>
    private List<LockInfo> FindIn(IReadOnlyList<Protocol.Metapb.Region> regions, Dictionary<ulong, LockRecord> oldest)
    {
        var expired = new List<LockInfo>();
        var now = _pdTime.Milliseconds;
        using var snapshot = _store.Engine.NewSnapshot();
        using var reader = new MvccReader(snapshot);
        // Each transaction gets at most half of the list, so a large live one leaves room for the locks of dead ones.
        var counts = new Dictionary<ulong, int>(SeededHashComparer.Instance);
        // Shuffle the regions, so that one tenant's locks can't fill the list in every run.
        foreach (var region in _keys.HasTransactions ? regions.Shuffle() : [])
        {
            foreach (var (key, found) in reader.ReadLocks(region.StartKey, region.EndKey))
            {
                if (found.Kind is not (LockKind.Put or LockKind.Delete))
                    continue;
                if (!oldest.TryGetValue(region.Id, out var known) || found.StartTs < known.StartTs)
                    oldest[region.Id] = found;
                var taken = counts.GetValueOrDefault(found.StartTs);
                if (ExpiryOf(found) < now && expired.Count < MaxLocks && taken < MaxLocks / 2)
                {
                    counts[found.StartTs] = taken + 1;
                    expired.Add(found.ToLockInfo(key.Span));
                }
            }
        }

        return expired;
    }

    private List<LockInfo> FindOf(Resolve wanted)
    {
        using var snapshot = _store.Engine.NewSnapshot();
        using var reader = new MvccReader(snapshot);
        var found = reader
            .ReadLocks(wanted.Start, wanted.End)
            .Where(l => wanted.StartTimestamps.Contains(l.Lock.StartTs));
        return [.. found.Take(MaxLocks).Select(l => l.Lock.ToLockInfo(l.Key.Span))];
    }

    private static long ExpiryOf(LockRecord found) => TimestampLayout.Physical((long)found.StartTs) + (long)found.TtlMs;

    private void Clean(List<LockInfo> abandoned)
    {
        if (_isCleaning || abandoned.Count == 0)
            return;
        _isCleaning = true;
        CleanAsync(abandoned)
            .PipeTo(Self, success: n => new Cleaned(n, null), failure: e => new Cleaned(0, e.GetBaseException()));
    }

    private async Task<int> CleanAsync(List<LockInfo> abandoned)
    {
        var issued = await _pd.Ask<TsoResponse>(
            new TsoRequest { Header = _store.PdHeader(), Count = 1 },
            RequestTimeout,
            _end.Token
        );
        if (issued.Header.Error is { } error)
            throw new RegionCallException($"PD did not issue a timestamp: {error.Message}");
        var now = TimestampLayout.Compose(issued.Timestamp.Physical, issued.Timestamp.Logical);
        return await new StaleLockResolver(_regions, _keys.ApiVersion).ResolveAsync(abandoned, (ulong)now);
    }
}
