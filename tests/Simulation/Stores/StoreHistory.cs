using TiKvActors.Stress.Check;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Records the clients' operations on single keys, and the responses. At the end the history of each key must be
/// linearizable.
/// </summary>
internal sealed class StoreHistory(StoreCluster cluster)
{
    /// <summary>One write or read of a key. Without a response, a write is uncertain and a read is ignored.</summary>
    public sealed class Item
    {
        public required int Key { get; init; }
        public required string Name { get; init; }
        public required RegisterAction Action { get; set; }
        public required long Invoked { get; init; }
        public long Completed { get; set; } = RegisterOperation.Never;
        public string? Found { get; set; }
        public string? Value { get; set; }

        /// <summary>True for a write that has not happened and never will, and for a read without a result.</summary>
        public bool IsVoid { get; set; }
    }

    private readonly List<Item> _items = [];

    // The last value that a client wrote to or read from a key, which a compare-and-swap may expect.
    private readonly Dictionary<int, string?> _recent = [];

    public int Count => _items.Count;

    public Item Begin(int key, string name, RegisterAction action, string? value = null, string? found = null)
    {
        var item = new Item
        {
            Key = key,
            Name = name,
            Action = action,
            Invoked = cluster.World.Now.Ticks,
            Value = value,
            Found = found,
        };
        _items.Add(item);
        if (action != RegisterAction.Read)
            _recent[key] = value;
        return item;
    }

    public void Complete(Item item, RegisterAction action, string? found)
    {
        item.Action = action;
        item.Found = found;
        item.Completed = cluster.World.Now.Ticks;
        if (action == RegisterAction.Read)
            _recent[item.Key] = found;
    }

    public string? Recent(int key) => _recent.GetValueOrDefault(key);

    /// <returns>Null if every key is linearizable.</returns>
    public string? Check()
    {
        foreach (var key in _items.GroupBy(i => i.Key).OrderBy(g => g.Key))
        {
            var operations = key.Where(i =>
                    !i.IsVoid && (i.Action != RegisterAction.Read || i.Completed != RegisterOperation.Never)
                )
                .Select(Operation)
                .ToList();
            if (HistoryChecker.Find(cluster.Keys.Names[key.Key], operations) is not { } finding)
                continue;
            if (finding.Verdict != RegisterVerdict.Undecided)
                return $"linearizability: {finding.Describe(0)}";
            cluster.World.Coverage.Count("histories of a key that were not decided");
        }

        return null;
    }

    // Converts ticks of 100 ns to nanoseconds.
    private static RegisterOperation Operation(Item item) =>
        new()
        {
            Name = item.Name,
            Action = item.Action,
            Invoked = item.Invoked * 100,
            Completed = item.Completed == RegisterOperation.Never ? RegisterOperation.Never : item.Completed * 100,
            IsCertain = item.Completed != RegisterOperation.Never,
            Found = item.Found,
            Value = item.Value,
        };
}
