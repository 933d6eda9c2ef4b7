namespace TiKvActors.Simulation;

/// <summary>Thrown when a property is violated. The message says which one, and with which values.</summary>
internal sealed class ViolationException(string message) : Exception(message);

/// <summary>
/// The virtual time of a run, the queue of its events, and its only source of random numbers. Single-threaded.
/// </summary>
internal sealed class World(int seed, TextWriter? trace)
{
    private readonly PriorityQueue<Action, (long Time, long Order)> _events = new();
    private readonly int _thread = Environment.CurrentManagedThreadId;
    private long _scheduled;
    private volatile string? _intruder;

    public Random Random { get; } = new(seed);

    /// <summary>The true time. The clocks of the nodes differ from it.</summary>
    public TimeSpan Now { get; private set; }

    public long Steps { get; private set; }

    public Coverage Coverage { get; } = new();

    public bool IsTracing => trace is not null;

    public void After(TimeSpan delay, Action action)
    {
        if (Environment.CurrentManagedThreadId == _thread)
            _events.Enqueue(action, ((Now + delay).Ticks, ++_scheduled));
        else
            _intruder = Environment.StackTrace;
    }

    /// <summary>Runs the next event. Returns false if there is none.</summary>
    public bool Step()
    {
        if (_intruder is not null)
            throw new ViolationException($"the run cannot be repeated, because another thread takes part: {_intruder}");
        if (!_events.TryDequeue(out var action, out var at))
            return false;
        Now = TimeSpan.FromTicks(at.Time);
        Steps++;
        action();
        return true;
    }

    public void Trace(string line) => trace?.WriteLine($"{Now.TotalMilliseconds, 10:F2} {line}");

    public bool Chance(double probability) => Random.NextDouble() < probability;

    public TimeSpan Between(TimeSpan low, TimeSpan high) => low + (high - low) * Random.NextDouble();

    public T Pick<T>(IReadOnlyList<T> items) => items[Random.Next(items.Count)];

    /// <summary>Picks a random item. Its probability is proportional to its weight.</summary>
    public T PickWeighted<T>(IReadOnlyList<(double Weight, T Item)> items)
    {
        var at = Random.NextDouble() * items.Sum(i => i.Weight);
        foreach (var (weight, item) in items)
        {
            at -= weight;
            if (at < 0)
                return item;
        }
        return items[0].Item;
    }

    public static void Check(bool holds, Func<string> message)
    {
        if (!holds)
            throw new ViolationException(message());
    }
}
