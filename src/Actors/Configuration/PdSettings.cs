using TiKvActors.Placement;
using TiKvActors.Placement.Etcd;
using TiKvActors.Placement.Settings;

namespace TiKvActors.Actors.Configuration;

/// <param name="RestartBackoff">
/// The delay before PD restarts after a failure. It doubles up to <see cref="RestartBackoffMax"/>.
/// </param>
internal sealed record PdSettings(
    PdConfig Config,
    int SnapshotInterval,
    TimestampOracleConfig Timestamps,
    TimeSpan RestartBackoff
)
{
    /// <summary>The id under which PD persists its events.</summary>
    public const string PersistenceId = "pd";

    /// <summary>Means one initial store per PD node, whose number a new node doesn't know yet.</summary>
    public const int AutoInitialStores = 0;

    /// <summary>How often PD looks for regions to move.</summary>
    public static readonly TimeSpan ScheduleInterval = TimeSpan.FromMilliseconds(200);

    public static readonly TimeSpan RestartBackoffMax = TimeSpan.FromSeconds(5);

    public EtcdConfig Etcd { get; init; } = new();

    /// <summary>The settings for PD's own requests to regions. Required if PD runs GC.</summary>
    public GatewaySettings? Gateway { get; init; }

    /// <summary>Returns <see cref="Config"/> for a cluster with this many PD nodes.</summary>
    public PdConfig ConfigFor(int pdNodes) =>
        Config.InitialStores == AutoInitialStores
            ? Config with
            {
                InitialStores = Math.Clamp(Math.Min(pdNodes, (int)Config.MaxReplicas), 1, MaxReplicasSetting.Safe),
            }
            : Config;
}
