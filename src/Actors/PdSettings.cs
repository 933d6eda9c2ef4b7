using TiKvActors.Placement;
using TiKvActors.Placement.Etcd;

namespace TiKvActors.Actors;

/// <param name="ReleaseTimeout">How long an incarnation that shuts down tries to persist its release.</param>
/// <param name="Timestamps">The settings of the timestamp oracle.</param>
/// <param name="RestartBackoff">
/// The delay before PD restarts after a failure. It doubles up to <paramref name="RestartBackoffMax"/>.
/// </param>
internal sealed record PdSettings(
    PdConfig Config,
    int SnapshotInterval,
    TimestampOracleConfig Timestamps,
    TimeSpan ReleaseTimeout,
    TimeSpan RestartBackoff,
    TimeSpan RestartBackoffMax
)
{
    /// <summary>The id under which PD persists its events.</summary>
    public const string PersistenceId = "pd";

    /// <summary>How often PD looks for regions to move.</summary>
    public TimeSpan ScheduleInterval { get; init; } = TimeSpan.FromMilliseconds(200);

    /// <summary>The limits of etcd's API.</summary>
    public EtcdConfig Etcd { get; init; } = new();

    /// <summary>The settings for PD's own requests to regions. Required if PD runs garbage collection.</summary>
    public GatewaySettings? Gateway { get; init; }
}
