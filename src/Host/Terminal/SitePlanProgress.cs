using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Terminal;

/// <summary>The replicas and leaders that must still move to satisfy the cluster's site plans.</summary>
/// <param name="Replicas">
/// The number of regions whose replicas are not as their rules want, by the most frequent problem.
/// </param>
/// <param name="Leaders">The number of regions without a leader in the right place.</param>
/// <param name="PdSite">The site in which PD runs; empty if its node has none.</param>
/// <param name="MovesPd">Whether PD could run in the primary site, but doesn't.</param>
/// <param name="Example">The id of one of these regions; 0 if none.</param>
internal sealed record SitePlanProgress(long Replicas, long Leaders, string PdSite, bool MovesPd, ulong Example)
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// A store that has just returned gets no leaders for a while, and a failed transfer is not repeated immediately.
    /// </summary>
    private static readonly TimeSpan _minTimeout = TimeSpan.FromSeconds(30);

    public bool IsDone => this is { Replicas: 0, Leaders: 0, MovesPd: false };

    /// <param name="primary">The primary site of the cluster; null if it doesn't matter where PD is.</param>
    public static async Task<SitePlanProgress> ReadAsync(
        AdminApi admin,
        string? primary,
        CancellationToken cancellation
    )
    {
        var nodes = await admin.Nodes.ListAsync(cancellation);
        var check = await admin.Regions.CheckAsync(cancellation);
        var replicas = Worst(
            RegionProblem.MissingPeer,
            RegionProblem.ExtraPeer,
            RegionProblem.MisplacedPeer,
            RegionProblem.LearnerPeer
        );
        var leaders = Worst(RegionProblem.MisplacedLeader, RegionProblem.NoLeader);
        var pdSite = Sites.OfRoles(nodes.Members.Where(m => m.Address == nodes.Pd).SelectMany(m => m.Roles));
        return new SitePlanProgress(
            (long)replicas.Regions,
            (long)leaders.Regions,
            pdSite,
            pdSite != primary && nodes.Members.Any(m => Sites.OfRoles(m.Roles) == primary),
            replicas.SampleRegionIds.Concat(leaders.SampleRegionIds).FirstOrDefault()
        );

        RegionProblemCount Worst(params RegionProblem[] kinds) =>
            check.Problems.Where(p => kinds.Contains(p.Problem)).MaxBy(p => p.Regions) ?? new();
    }

    /// <summary>Waits until replicas, leaders and PD are where the plan wants them.</summary>
    /// <param name="timeout">How long to wait for the next sign of progress.</param>
    /// <param name="tell">Gets each change.</param>
    /// <exception cref="CommandException">Nothing has moved for too long.</exception>
    public static async Task WaitAsync(
        AdminApi admin,
        SitePlan plan,
        TimeSpan timeout,
        Action<string>? tell,
        CancellationToken cancellation
    )
    {
        var told = "";
        var watch = new StallDetector(timeout > _minTimeout ? timeout : _minTimeout, TimeProvider.System);
        while (
            await ReadAsync(admin, plan.Keyspace is null ? plan.Primary : null, cancellation) is { IsDone: false } now
        )
        {
            if (now.ToString() != told)
                tell?.Invoke(told = now.ToString());
            if (watch.HasStalled(now.Replicas, now.Leaders, now.MovesPd ? 1 : 0))
            {
                throw new CommandException(
                    ExitCode.Failed,
                    $"the plan is stored, and PD continues in the background; {now}. See tkv ctl "
                        + (now.Example == 0 ? "diagnose" : $"region why {now.Example}")
                );
            }

            await Task.Delay(_pollInterval, cancellation);
        }
    }

    public override string ToString()
    {
        string?[] parts =
        [
            Of("replicas", Replicas),
            Of(Leaders == 1 ? "leader" : "leaders", Leaders),
            MovesPd ? "PD" : null,
        ];
        return $"still to move: {string.Join(", ", parts.OfType<string>())}";

        static string? Of(string what, long regions) =>
            regions == 0 ? null : $"the {what} of {Plurals.Count(regions, "region")}";
    }
}
