using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Routing;
using TiKvActors.Placement;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// Runs PD's part of GC, as a child actor of PD. It advances the transaction safe point, resolves all older locks
/// region by region, and only then advances the GC safe point, up to which stores delete old versions. It keeps no
/// state between runs: every step is idempotent. Compare client-go's tikv/gc.go.
/// </summary>
internal sealed class GcWorker(ulong clusterId, PdSettings settings) : UntypedActor, IWithTimers
{
    private sealed record Poll;

    private sealed record Resolved(ulong SafePoint, int Locks);

    private sealed record Failed(string Reason);

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(20);

    private const int MaxAttempts = 3;

    /// <summary>More than twice the stores' <c>tikv.store.safe-ts-interval</c>.</summary>
    private static readonly TimeSpan PauseBetween = TimeSpan.FromSeconds(2.5);

    private readonly RequestHeader _header = new() { ClusterId = clusterId };
    private readonly GatewaySettings _gateway = settings.Gateway!;
    private readonly TimeSpan _interval = settings.Config.Gc!.Interval / 10;
    private readonly CancellationTokenSource _end = new();
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private bool _isRunning;

    public ITimerScheduler Timers { get; set; } = null!;

    /// <param name="settings">Both <see cref="PdConfig.Gc"/> and <see cref="PdSettings.Gateway"/> must be set.</param>
    public static Props Props(ulong clusterId, PdSettings settings) =>
        Akka.Actor.Props.Create(() => new GcWorker(clusterId, settings));

    protected override void PreStart() => Timers.StartPeriodicTimer("poll", new Poll(), _interval);

    protected override void PostStop() => _end.Cancel();

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Poll when !_isRunning:
                _isRunning = true;
                Context.Parent.Tell(StartGcIfDue.Instance);
                break;
            case Poll:
                break;
            case AdvanceTxnSafePointResponse { NewTxnSafePoint: 0 }:
                _isRunning = false;
                break;
            case AdvanceTxnSafePointResponse begun:
                var safePoint = begun.NewTxnSafePoint;
                var pd = Context.Parent;
                ResolveAsync(safePoint, pd, Context.System)
                    .PipeTo(
                        Self,
                        success: locks => new Resolved(safePoint, locks),
                        failure: e => new Failed(e.GetBaseException().Message)
                    );
                break;
            case Resolved resolved:
                if (resolved.Locks > 0)
                    _log.LocksResolved(resolved.Locks);
                Context.Parent.Tell(
                    new AdvanceGCSafePointRequest
                    {
                        Header = _header,
                        Target = resolved.SafePoint,
                        HasResolvedKeyspaces = true,
                    }
                );
                break;
            case AdvanceGCSafePointResponse { Header.Error: { } error }:
                End(error.Message);
                break;
            case AdvanceGCSafePointResponse advanced:
                _log.SafePointMoved(advanced.NewGcSafePoint);
                End("");
                break;
            case Failed failed:
                _log.LocksNotResolved(failed.Reason);
                End(failed.Reason);
                break;
            case ResponseHeader:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void End(string problem)
    {
        _isRunning = false;
        Context.Parent.Tell(new GcEnded(problem));
    }

    private async Task<int> ResolveAsync(ulong safePoint, IActorRef pd, ActorSystem system)
    {
        var stores = await pd.Ask<GetAllStoresResponse>(
            new GetAllStoresRequest { Header = _header, ExcludeTombstoneStores = true },
            RequestTimeout,
            _end.Token
        );
        var lockless = await FindLockFreeRangesAsync(safePoint, [.. stores.Stores.Select(s => s.Address)], system);
        var regions = new RegionCaller(
            new ActorTransport(system, pd, _gateway, _header.ClusterId),
            RequestTimeout,
            _end.Token
        );
        var identity = await pd.Ask<GetClusterIdentityResponse>(
            new GetClusterIdentityRequest { Header = _header },
            RequestTimeout,
            _end.Token
        );
        if (identity.Header.Error is { } error)
            throw new RegionCallException(error.Message);
        var locks = new StaleLockResolver(regions, identity.ApiVersion);
        return await locks.ResolveAllAsync(safePoint, lockless);
    }

    /// <summary>
    /// Returns the key ranges without locks older than the safe point, by start key. Most regions have no such locks,
    /// and their stores can tell without asking the regions. A store may first have to advance its safe timestamps, so
    /// stores are asked up to <see cref="MaxAttempts"/> times.
    /// </summary>
    private async Task<Dictionary<ByteString, ByteString>> FindLockFreeRangesAsync(
        ulong safePoint,
        IReadOnlyCollection<string> addresses,
        ActorSystem system
    )
    {
        var lockless = new Dictionary<ByteString, ByteString>();
        for (var asked = 1; ; asked++)
        {
            var responses = await Task.WhenAll(addresses.Select(a => AskStoreAsync(safePoint, a, system)));
            foreach (var range in responses.SelectMany(a => a.Ranges))
                lockless[range.StartKey] = range.EndKey;
            if (asked == MaxAttempts || CoversAllKeys(lockless))
                return lockless;
            await Task.Delay(PauseBetween, _end.Token);
        }
    }

    /// <returns>An empty response if the store doesn't respond in time.</returns>
    private async Task<RangesWithoutLocksResponse> AskStoreAsync(ulong safePoint, string address, ActorSystem system)
    {
        try
        {
            return await system
                .ActorAt(address, NodePaths.StoreName)
                .Ask<RangesWithoutLocksResponse>(
                    new RangesWithoutLocksRequest { SafePoint = safePoint },
                    PauseBetween,
                    _end.Token
                );
        }
        catch (AskTimeoutException)
        {
            return new RangesWithoutLocksResponse();
        }
    }

    private static bool CoversAllKeys(Dictionary<ByteString, ByteString> ranges)
    {
        var end = ByteString.Empty;
        do
        {
            if (!ranges.TryGetValue(end, out end!))
                return false;
        } while (!end.IsEmpty);
        return true;
    }
}
