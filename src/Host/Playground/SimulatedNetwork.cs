namespace TiKvActors.Host.Playground;

/// <summary>
/// A network endpoint: a node or a client process. Connections of anything else are never delayed or partitioned.
/// </summary>
internal readonly record struct NetworkEndpoint(bool IsStore, int Number)
{
    public static NetworkEndpoint Store(int number) => new(true, number);

    public static NetworkEndpoint Client(int number) => new(false, number);
}

/// <summary>Decides which traffic between endpoints is blocked. Partitions may overlap. Thread-safe.</summary>
/// <param name="sites">Null: nothing is delayed.</param>
internal sealed class SimulatedNetwork(SiteLayout? sites = null)
{
    private readonly Lock _gate = new();
    private readonly List<NetworkPartition> _cuts = [];
    private TaskCompletionSource _changed = NewChange();

    /// <summary>Raised when a partition starts, on the thread that starts it.</summary>
    public event Action<NetworkPartition>? CutBegun;

    /// <summary>Queues bytes on the link between two endpoints, and returns the time until they are sent.</summary>
    public Func<NetworkEndpoint?, NetworkEndpoint?, int, TimeSpan> Transmit { get; init; } = (_, _, _) => TimeSpan.Zero;

    /// <summary>
    /// Completes when data from <paramref name="from"/> can reach <paramref name="to"/>. Null represents a process that
    /// is never partitioned.
    /// </summary>
    public async Task ReachesAsync(NetworkEndpoint? from, NetworkEndpoint? to, CancellationToken cancellation)
    {
        if (from is not { } sender || to is not { } receiver)
            return;
        while (ChangeIfCut(sender, receiver) is { } change)
            await change.WaitAsync(cancellation);
    }

    /// <inheritdoc cref="SiteLayout.NextDelay"/>
    public TimeSpan? NextDelay(NetworkEndpoint? from, NetworkEndpoint? to) =>
        from is { } sender && to is { } receiver ? sites?.NextDelay(sender, receiver) : null;

    /// <summary>Whether new connections between the two endpoints are refused.</summary>
    public bool Refuses(NetworkEndpoint from, NetworkEndpoint to)
    {
        lock (_gate)
            return _cuts.Any(c => c.Resets && (c.Holds(from, to) || c.Holds(to, from)));
    }

    public void Begin(NetworkPartition cut)
    {
        lock (_gate)
            _cuts.Add(cut);
        CutBegun?.Invoke(cut);
    }

    public void End(NetworkPartition cut)
    {
        TaskCompletionSource changed;
        lock (_gate)
        {
            _cuts.Remove(cut);
            changed = _changed;
            _changed = NewChange();
        }

        changed.SetResult();
    }

    private Task? ChangeIfCut(NetworkEndpoint from, NetworkEndpoint to)
    {
        lock (_gate)
            return _cuts.Any(c => c.Holds(from, to)) ? _changed.Task : null;
    }

    private static TaskCompletionSource NewChange() => new(TaskCreationOptions.RunContinuationsAsynchronously);
}

/// <param name="Holds">Whether data from the first endpoint to the second is blocked.</param>
/// <param name="Resets">Whether connections are reset and refused instead.</param>
internal sealed record NetworkPartition(Func<NetworkEndpoint, NetworkEndpoint, bool> Holds, bool Resets);
