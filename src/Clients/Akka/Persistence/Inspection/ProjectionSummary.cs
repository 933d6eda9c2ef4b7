using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Persistence.Projections;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Inspection;

/// <summary>A projection as tools list it. Unlike a query, they give no event an offset, so they only read.</summary>
/// <param name="Instance">The leader of its election; null if none was found under the locks' key prefix.</param>
internal sealed record ProjectionSummary(string Name, ProjectionState State, string? Instance)
{
    /// <summary>The count of the events without an offset stops here.</summary>
    public const int MaxCountedEvents = 10_000;

    /// <summary>The number of events that it has yet to apply; null if that is unknown.</summary>
    public long? Lag { get; private init; }

    /// <summary>Whether the count of <see cref="Lag"/> has stopped early.</summary>
    public bool HasMoreLag { get; private init; }

    /// <summary>Why <see cref="Lag"/> is unknown; null if it is known.</summary>
    public string? LagError { get; private init; }

    /// <summary>See <see cref="ProjectionStatus.Delay"/>; null if it is unknown.</summary>
    public TimeSpan? Delay { get; private init; }

    /// <summary>Why it needs attention; null if it doesn't.</summary>
    public string? Problem =>
        State.Error ?? (Delay >= ProjectionState.MaxDelay ? "its handler is too slow, or no instance runs it" : null);

    public string StateText =>
        this switch
        {
            { State.Error: not null } => "stopped",
            { State.IsRebuilding: true } => "rebuilding",
            { Problem: not null } => "delayed",
            { Lag: null } => "unknown",
            { Lag: 0 } => "up to date",
            _ => "catching up",
        };

    public string LagText =>
        Lag is { } lag ? string.Create(CultureInfo.InvariantCulture, $"{lag:N0}{(HasMoreLag ? "+" : "")}") : "unknown";

    /// <summary>Returns the projections of the client's keyspace.</summary>
    /// <param name="locks">The options of the application's locks, of which only the key prefix counts.</param>
    public static async Task<List<ProjectionSummary>> ListAsync(
        ITikvClient client,
        TikvLockOptions locks,
        CancellationToken cancellation
    )
    {
        var elections = new TikvLockProvider(client, locks);
        using var snapshot = await client.Transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        var now = DateTimeOffset.UtcNow;
        var summaries = new List<ProjectionSummary>();
        foreach (var (name, state) in await ProjectionTable.ListAsync(snapshot, cancellation).ConfigureAwait(false))
        {
            var election = elections.CreateElection(ProjectionTable.ElectionOf(name));
            var leader = await election.GetLeaderAsync(cancellation).ConfigureAwait(false);
            // A leader's name ends with the version of its declaration.
            var summary = new ProjectionSummary(name, state, leader?.Owner.Split(" (tag ")[0])
            {
                Delay = state.IsRebuilding ? state.DelayAt(now, oldestEvent: null) : null,
            };
            summaries.Add(
                await summary.MeasureAsync(client.Transactions, snapshot, now, cancellation).ConfigureAwait(false)
            );
        }

        return summaries;
    }

    /// <summary>Returns the pointers of the oldest events without an offset, and whether there are more.</summary>
    private static async Task<(List<Pointer> Pointers, bool HasMore)> ReadOutboxAsync(
        ISnapshot snapshot,
        KeyLayout keys,
        IndexName index,
        CancellationToken cancellation
    )
    {
        var pointers = new List<Pointer>();
        var outbox = new KeyRange(keys.Outbox(index, 0, 0), keys.Outbox(index, long.MaxValue, 0));
        var options = new ScanOptions { Limit = MaxCountedEvents + 1 };
        await foreach (var row in snapshot.ScanAsync(outbox, options, cancellation).ConfigureAwait(false))
        {
            pointers.AddRange(Pointers.Parser.ParseFrom(row.Value).Items);
            if (pointers.Count > MaxCountedEvents)
                return (pointers[..MaxCountedEvents], true);
        }

        return (pointers, false);
    }

    private async Task<ProjectionSummary> MeasureAsync(
        ITransactionClient transactions,
        ISnapshot snapshot,
        DateTimeOffset now,
        CancellationToken cancellation
    )
    {
        if (State.Source is not { } source)
            return this with { LagError = "it has not run with a release that records its journal" };
        if (source.KeyPrefix is null)
            return this with { LagError = "its journal is in another keyspace or cluster" };
        var keys = new KeyLayout(source.KeyPrefix);
        var index = IndexName.OfTag(source.Tag);
        var head = Head.Decode(await snapshot.GetAsync(keys.Head(index), cancellation).ConfigureAwait(false));
        if (head < State.Position)
            return this with { LagError = "it is ahead of its journal, whose keys were deleted or restored" };

        var (outbox, hasMore) = await ReadOutboxAsync(snapshot, keys, index, cancellation).ConfigureAwait(false);
        var unapplied = outbox;
        try
        {
            if (head > State.Position)
                unapplied = await new EventIndexes(transactions, keys)
                    .ReadAsync(index, State.Position, head, cancellation)
                    .ConfigureAwait(false);
        }
        catch (InvalidDataException e)
        {
            return this with { LagError = e.Message };
        }

        var events = new EventTable(transactions, keys);
        var oldest = await events.FindFirstTimeAsync(unapplied, cancellation).ConfigureAwait(false);
        return this with
        {
            Lag = head - State.Position + outbox.Count,
            HasMoreLag = hasMore,
            Delay = State.DelayAt(now, oldest),
        };
    }
}
