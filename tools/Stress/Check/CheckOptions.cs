using TiKvActors.Host.Playground;
using TiKvActors.Protocol;

namespace TiKvActors.Stress.Check;

/// <summary>The options of <c>tkv stress check</c>.</summary>
internal sealed record CheckOptions
{
    /// <summary>One more than a region has replicas, so that replicas can move.</summary>
    public const int Stores = 4;

    /// <summary>
    /// The majority of three replicas or sites. If so many are unavailable, some region may be without its majority.
    /// </summary>
    public const int Majority = 2;

    /// <summary>The store whose process a campaign keeps alive, so that a leak in it has time to show.</summary>
    public const int SparedStore = 1;

    public required TimeSpan Duration { get; init; }

    /// <summary>Whether the check is a <see cref="CampaignRun"/>.</summary>
    public bool IsCampaign { get; init; }

    /// <summary>Whether the cluster has TLS and access control.</summary>
    public bool IsSecure { get; init; }

    /// <summary>
    /// Makes the check an <see cref="UpgradeRun"/>. The nodes begin with this build, and client process 1 stays on it.
    /// </summary>
    public EarlierBuild? UpgradeFrom { get; init; }

    /// <summary>
    /// How long no fault terminates the process of <see cref="SparedStore"/>. Afterwards all stores can lose power
    /// together.
    /// </summary>
    public TimeSpan SparingTime => IsCampaign ? Duration * 0.9 : TimeSpan.Zero;

    /// <summary>The number of clients in all processes together.</summary>
    public required int Clients { get; init; }

    public required int Processes { get; init; }

    public required int Keys { get; init; }

    /// <summary>Whether the clients make raw calls or run transactions.</summary>
    public required KeyKind Workload { get; init; }

    public required IReadOnlyList<FaultKind> Faults { get; init; }

    /// <summary>
    /// If there are sites, a fault of a store affects its whole site, and the client processes are spread over them.
    /// </summary>
    public SiteLayout? Sites { get; init; }

    public required int Seed { get; init; }

    /// <summary>
    /// The file for the joined histories of all processes. Null: the history is kept only if the check fails.
    /// </summary>
    public required string? HistoryFile { get; init; }

    /// <summary>Returns the value of <c>--workload</c>.</summary>
    public static string NameOf(KeyKind workload) => workload == KeyKind.Transactional ? "txn" : "raw";
}
