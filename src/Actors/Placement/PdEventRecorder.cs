using System.Globalization;
using TiKvActors.Cluster.History;
using TiKvActors.Placement.Operators;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Kind = TiKvActors.Protocol.NodeEvent.Types.Kind;
using Store = TiKvActors.Protocol.Metapb.Store;

namespace TiKvActors.Actors.Placement;

/// <summary>Records the actions and observations of one PD incarnation in its node's event log.</summary>
internal sealed class PdEventRecorder(EventLog events)
{
    private readonly Dictionary<ulong, StoreCondition> _conditions = [];

    /// <param name="stores">The stores that PD knows from its predecessors. They cause no events.</param>
    public void Started(string address, IEnumerable<(Store Store, StoreCondition Condition)> stores)
    {
        events.Record(Kind.Membership, $"PD started on {address}");
        foreach (var (store, condition) in stores)
            _conditions[store.Id] = condition;
    }

    /// <summary>Records the stores that are new, or whose condition has changed since the last call.</summary>
    public void NoteStores(IEnumerable<(Store Store, StoreCondition Condition)> stores)
    {
        foreach (var (store, condition) in stores)
        {
            var isKnown = _conditions.TryGetValue(store.Id, out var before);
            if (isKnown && before == condition)
                continue;
            _conditions[store.Id] = condition;
            events.Record(
                Kind.Membership,
                $"Store {store.Id} at {store.Address} {(isKnown ? Describe(condition) : "was registered")}"
            );
        }
    }

    public void VersionChanged(ClusterVersionChanged changed) =>
        events.Record(Kind.Membership, $"The cluster version is {(changed.IsHeld ? "held at " : "")}{changed.Version}");

    public void OperatorEnded(RegionOperator ended)
    {
        var goal = ended.Goal;
        var seconds = (ended.EndedAt - ended.Began).TotalSeconds.ToString("0.#", CultureInfo.InvariantCulture);
        events.Record(
            Kind.Move,
            $"Operator {goal.Kind} of region {goal.RegionId} ({Describe(goal)}) {Describe(ended.Status)} after "
                + $"{seconds} s"
                + (ended.Detail.Length > 0 ? $": {ended.Detail}" : ""),
            goal.RegionId
        );
    }

    private static string Describe(OperatorGoal goal) =>
        string.Join(
            "; ",
            (
                (string[])
                    [
                        goal.MergeInto == 0 ? "" : $"merge into region {goal.MergeInto}",
                        goal.Stores.Count == 0 ? "" : $"voters on stores {string.Join(", ", goal.Stores)}",
                        goal.Leader == 0 ? "" : $"leader on store {goal.Leader}",
                        goal.Reason,
                    ]
            ).Where(part => part.Length > 0)
        );

    private static string Describe(OperatorStatus status) =>
        status switch
        {
            OperatorStatus.Success => "succeeded",
            OperatorStatus.Timeout => "timed out",
            OperatorStatus.Replace => "was replaced",
            _ => "was cancelled",
        };

    private static string Describe(StoreCondition condition) =>
        condition switch
        {
            StoreCondition.Up => "is up again",
            StoreCondition.Disconnected => "is disconnected: it sends no heartbeats",
            StoreCondition.Down => "is down: PD replaces its replicas",
            StoreCondition.Removing => "is being removed",
            _ => "was removed",
        };
}
