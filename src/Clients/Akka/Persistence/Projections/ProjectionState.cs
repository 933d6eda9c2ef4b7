using System.Diagnostics.CodeAnalysis;
using System.Text.Json.Serialization;
using TiKvActors.Persistence.Plugins;

namespace TiKvActors.Persistence.Projections;

/// <summary>The stored state of a projection. An absent key has the defaults.</summary>
/// <param name="Rebuild">Identifies the latest request for a rebuild.</param>
/// <param name="IsClearing">True until that rebuild has deleted the read model.</param>
/// <param name="Offset">That of the last applied event; 0 if none.</param>
/// <param name="Error">Why the next step has failed; null if it hasn't.</param>
/// <param name="Handler">The class that has last run; null if it is unknown.</param>
/// <param name="Source">Null if it is unknown.</param>
/// <param name="AdvancedAt">The wall-clock time of the last step; null if it is unknown.</param>
internal sealed record ProjectionState(
    Guid Rebuild = default,
    bool IsClearing = false,
    long Offset = 0,
    string? Error = null,
    string? Handler = null,
    RebuildRequest? Request = null,
    ProjectionSource? Source = null,
    DateTimeOffset? AdvancedAt = null
)
{
    /// <summary>A projection whose <see cref="DelayAt"/> reaches this needs attention.</summary>
    public static readonly TimeSpan MaxDelay = TimeSpan.FromMinutes(1);

    /// <summary>The name that has taken the state over; null if none.</summary>
    [JsonIgnore]
    public string? RenamedTo { get; init; }

    [JsonIgnore]
    public bool IsNew => IsAt(new ProjectionState());

    /// <summary>The number of the tag's events that are applied.</summary>
    [JsonIgnore]
    public long Position => QueryOffset.Of(Offset).Position;

    [JsonIgnore]
    [MemberNotNullWhen(true, nameof(Request))]
    public bool IsRebuilding => Request is not null && (IsClearing || Position < Request.Events);

    public bool IsAt(ProjectionState other) => this with { Error = other.Error } == other;

    /// <inheritdoc cref="ProjectionStatus.Delay"/>
    /// <param name="oldestEvent">When the oldest unapplied event was written; null if there is none.</param>
    public TimeSpan DelayAt(DateTimeOffset now, DateTimeOffset? oldestEvent)
    {
        var since = IsRebuilding ? AdvancedAt ?? Request.Time : oldestEvent ?? now;
        return since < now ? now - since : TimeSpan.Zero;
    }
}

/// <param name="Version">That of the instance that has asked for the rebuild.</param>
/// <param name="Events">How many events the tag had then. The rebuild is finished when they are applied.</param>
internal sealed record RebuildRequest(string Version, DateTimeOffset Time, long Events);

/// <summary>Tells tools where a projection's events are.</summary>
/// <param name="KeyPrefix">That of the journal; null if the journal is in another keyspace or cluster.</param>
internal sealed record ProjectionSource(string Tag, string? KeyPrefix);
