using TiKvActors.Raft;

namespace TiKvActors.Simulation;

internal enum AnswerKind
{
    Done,

    /// <summary>The operation has not happened and never will.</summary>
    Failed,
}

/// <param name="Position">The log position at which the operation took effect.</param>
/// <param name="Value">For a read, the value of the register. For a compare-and-swap, 1 if it swapped.</param>
internal readonly record struct Reply(AnswerKind Kind, ulong Position, long Value)
{
    public ulong LeaderHint { get; init; }
}

internal sealed record Operation(
    long Id,
    OperationKind Kind,
    int Register,
    long Expected,
    long Value,
    ReadMode ReadMode
)
{
    /// <summary>Receives the response. The first argument is the delay before the response leaves the node.</summary>
    public required Action<TimeSpan, Reply> Reply { get; init; }

    public override string ToString() => $"operation {Id} ({Kind} of register {Register}, value {Value}, {ReadMode})";
}

/// <summary>
/// Runs one operation after the other, each on the node that it takes for the leader. After a timeout, the client gives
/// up, and the outcome is unknown.
/// </summary>
internal sealed class Client(Cluster cluster)
{
    private readonly World _world = cluster.World;
    private ulong _target;

    /// <summary>The id of the current operation, or 0. Answers to other operations are too late.</summary>
    private long _current;

    public int Completed { get; private set; }

    public void Start() => _world.After(_world.Between(TimeSpan.Zero, cluster.Settings.ElectionTimeout), Next);

    private void Next()
    {
        if (cluster.ClientsAreDone)
            return;
        var node =
            cluster.Node(_target) is { IsUp: true } known && !_world.Chance(0.05) ? known : _world.Pick(cluster.Nodes);
        _target = node.Id;
        var operation = Draw(cluster.Checker.CompletedPosition);
        _current = operation.Id;
        if (_world.IsTracing)
            _world.Trace($"client asks {node.Id}: {operation}");
        _world.After(cluster.Network.Latency(), () => node.Handle(operation));
        _world.After(_world.Between(cluster.Settings.ElectionTimeout, cluster.Settings.ElectionTimeout * 3), () =>
            GiveUp(operation.Id)
        );
    }

    private Operation Draw(ulong floor)
    {
        var profile = cluster.Profile;
        OperationKind kind;
        if (_world.Chance(profile.ReadShare))
            kind = OperationKind.Read;
        else if (_world.Chance(0.3))
            kind = OperationKind.CompareAndSwap;
        else
            kind = OperationKind.Write;
        var id = cluster.NextOperationId();
        Operation? operation = null;
        operation = new Operation(
            id,
            kind,
            _world.Random.Next(StateMachine.RegisterCount),
            cluster.RecentValue(),
            id,
            _world.Chance(profile.LeaseReadShare) ? ReadMode.Lease : ReadMode.Quorum
        )
        {
            Reply = (departsIn, response) =>
                _world.After(departsIn + cluster.Network.Latency(), () => Receive(operation!, floor, response)),
        };
        return operation;
    }

    private void Receive(Operation operation, ulong floor, Reply response)
    {
        // A late response must be right, too, even though the client has given up.
        if (response.Kind == AnswerKind.Done)
            cluster.Checker.ObserveCompletion(operation, floor, response.Position, response.Value);
        if (_world.IsTracing)
            _world.Trace($"client: {operation} -> {response}");
        if (_current != operation.Id)
            return;
        _current = 0;
        if (response.Kind == AnswerKind.Done)
        {
            Completed++;
            _world.Coverage.Count("operations completed");
            Think(cluster.ThinkTime);
            return;
        }
        _target = response.LeaderHint;
        Think(_target == 0 ? 1 : 0.2);
    }

    private void GiveUp(long operationId)
    {
        if (_current != operationId)
            return;
        _current = 0;
        _target = 0;
        _world.Coverage.Count("operations unknown");
        Think(cluster.ThinkTime);
    }

    private void Think(double electionTimeouts) =>
        _world.After(_world.Between(TimeSpan.Zero, cluster.Settings.ElectionTimeout * electionTimeouts), Next);
}
