namespace TiKvActors.Simulation.Timestamps;

internal enum WriteOutcome
{
    Accepted,
    Fenced,
}

/// <summary>
/// Simulates the replicated journal of PD. It accepts an event only with the next sequence number, accepts the same
/// event of the same writer again, and fences every other writer. A write is attempted repeatedly. Attempts and answers
/// can get lost or arrive late, even after the writer has given up.
/// </summary>
internal sealed class OracleJournal(World world)
{
    private readonly List<(int Writer, object Event)> _events = [];

    /// <summary>The longest time that an attempt or a response is in flight. The simulation changes it.</summary>
    public TimeSpan Slowness { get; set; } = TimeSpan.FromMilliseconds(5);

    /// <summary>How long the disks take to sync a write. Its response is sent afterwards.</summary>
    public TimeSpan SyncTime { get; set; }

    public double Loss { get; set; }

    public IReadOnlyList<object> Events => [.. _events.Select(e => e.Event)];

    /// <param name="isCut">Returns whether the writer's node is cut off from the journal.</param>
    public void Write(
        int writer,
        int sequenceNr,
        object @event,
        Func<bool> isCut,
        TimeSpan attemptTimeout,
        TimeSpan deadline,
        Action<WriteOutcome?> done
    )
    {
        var isDone = false;
        var end = world.Now + deadline;
        Attempt();

        void Attempt()
        {
            if (isDone)
                return;
            if (world.Now >= end)
            {
                world.Coverage.Count("a write's outcome stays unknown");
                Finish(null);
                return;
            }

            Travel(isCut, () =>
            {
                var outcome = Accept(writer, sequenceNr, @event);
                world.After(SyncTime, () => Travel(isCut, () => Finish(outcome)));
            });
            world.After(attemptTimeout, Attempt);
        }

        void Finish(WriteOutcome? outcome)
        {
            if (isDone)
                return;
            isDone = true;
            done(outcome);
        }
    }

    /// <summary>
    /// Reads all events that are durable at some moment between the request and the response, like a read with a read
    /// index.
    /// </summary>
    public void Read(Func<bool> isCut, Action<IReadOnlyList<object>> done) => Travel(isCut, () =>
        {
            var found = Events;
            Travel(isCut, () => done(found));
        });

    private void Travel(Func<bool> isCut, Action arrive)
    {
        if (isCut() || world.Chance(Loss))
            return;
        world.After(Slowness * world.Random.NextDouble(), () =>
        {
            if (!isCut())
                arrive();
        });
    }

    private WriteOutcome Accept(int writer, int sequenceNr, object @event)
    {
        if (sequenceNr == _events.Count + 1)
        {
            _events.Add((writer, @event));
            return WriteOutcome.Accepted;
        }

        if (sequenceNr <= _events.Count && _events[sequenceNr - 1].Writer == writer)
        {
            world.Coverage.Count("a write was attempted twice");
            return WriteOutcome.Accepted;
        }

        world.Coverage.Count("an incarnation was fenced");
        return WriteOutcome.Fenced;
    }
}
