using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.SafePoints;

/// <summary>
/// Asks whether there is garbage to collect. The response is an <see cref="AdvanceTxnSafePointResponse"/>. Its new safe
/// point is 0 if there is nothing to do. Otherwise all locks older than it have to be resolved before the GC safe point
/// may follow.
/// </summary>
internal sealed class StartGcIfDue
{
    public static readonly StartGcIfDue Instance = new();
}

/// <param name="Problem">Why the last run failed; empty if it succeeded.</param>
internal sealed record GcEnded(string Problem);

/// <summary>
/// Advances the safe point according to <see cref="GcPolicy"/> when the GC worker asks for its next run. Progress is
/// stored only in the safe points, so another worker can continue at any moment.
/// </summary>
/// <param name="policy">Null: PD doesn't run GC.</param>
internal sealed class GcPlanner(
    GcPolicy? policy,
    ClusterInfo cluster,
    PdIncarnations incarnations,
    SafePointTable points
)
{
    private string _problem = "";

    /// <summary>When a client last requested a timestamp, in Unix milliseconds.</summary>
    private long _lastTxnStart;

    /// <summary>
    /// Whether TiDB advances the safe points. Only TiDB knows its transactions, and how long its users keep versions.
    /// </summary>
    public bool IsLeftToTidb { get; set; }

    /// <summary>Whether PD advances the transaction safe point on its own.</summary>
    public bool StartsRuns => policy is not null && !IsLeftToTidb;

    /// <summary>
    /// Whether TiDB and other clients only choose the transaction safe point, and PD lets the GC safe point follow.
    /// They don't see the locks in keyspaces, and no version may be removed before those are resolved.
    /// </summary>
    public bool FinishesRunsOfClients => policy is not null && cluster.ApiVersion == APIVersion.V2;

    /// <summary>
    /// Treats the timestamps of earlier incarnations as a client's, because this one can't tell who requested them.
    /// </summary>
    public void Start() => _lastTxnStart = incarnations.TimestampWindowEnd;

    /// <summary>
    /// Records that a client requested a timestamp and may start a transaction. Ignores requests from stores, which
    /// need timestamps for other purposes.
    /// </summary>
    /// <param name="wall">Unix milliseconds.</param>
    public void NoteTimestamps(TsoRequest request, long wall)
    {
        if (request.Header?.SenderId is null or 0)
            _lastTxnStart = wall;
    }

    /// <param name="uptime">How long this incarnation has been serving.</param>
    /// <param name="wall">Unix milliseconds.</param>
    public PdDecision BeginRun(TimeSpan uptime, long wall)
    {
        var response = new AdvanceTxnSafePointResponse { Header = cluster.OkHeader() };
        if (
            !incarnations.IsServing
            || !cluster.IsBootstrapped
            || !cluster.HasTransactions
            || NextTarget(uptime, wall) is not { } target
        )
            return PdDecision.Reply(response);

        var decision = points.AdvanceTxn(Math.Max(target, points.Txn), wall);
        // If a barrier blocks the advance, and everything up to the barrier has been collected, there is nothing to do.
        response.NewTxnSafePoint = decision.Txn > points.Gc ? decision.Txn : 0;
        return new PdDecision(response, decision.Event is { } change ? [change] : []);
    }

    private ulong? NextTarget(TimeSpan uptime, long wall)
    {
        if (!IsLeftToTidb)
            return policy?.Next(points, _lastTxnStart, wall, uptime);
        return FinishesRunsOfClients ? points.Txn : null;
    }

    public PdDecision EndRun(GcEnded ended)
    {
        _problem = ended.Problem;
        return PdDecision.Reply(new ResponseHeader());
    }

    /// <summary>Adds the policy, and the problem of the last run, to a response.</summary>
    public void AddStatus(GetGCStateResponse response)
    {
        response.Problem = IsLeftToTidb && !FinishesRunsOfClients ? "" : _problem;
        if (policy is null || IsLeftToTidb)
            return;
        response.LifeTimeMillis = (ulong)policy.LifeTime.TotalMilliseconds;
        response.RunIntervalMillis = (ulong)policy.Interval.TotalMilliseconds;
    }
}
