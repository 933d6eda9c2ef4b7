using TiKvActors.Protocol;
using static TiKvActors.Cluster.Diagnosis.FindingText;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>Checks that keyspaces have space below their size limits, and that their garbage is collected.</summary>
internal static class KeyspaceChecks
{
    public static IEnumerable<Finding> Run(ClusterReport report) =>
        from limit in report.Limits?.Policy.Limits ?? []
        let size = report.Limits!.Sizes.GetValueOrDefault(limit.KeyspaceId)
        where limit.MaxBytes > 0 && size >= limit.MaxBytes / 10 * 9
        select Warning(
            CheckNames.Disks,
            size >= limit.MaxBytes
                ? $"keyspace {limit.Keyspace} has reached its size limit, and refuses writes that add data"
                : $"keyspace {limit.Keyspace} has used 90% of its size limit",
            $"delete keys, or raise the limit with tkv ctl keyspace limit {limit.Keyspace} --size SIZE"
        );

    public static Finding? ClientBarrier(ClusterReport report) =>
        report.ClientGcBarrier is { } barrier
            ? Note(
                CheckNames.Pd,
                $"a client runs garbage collection itself, so the barrier {barrier.BarrierId} keeps old versions "
                    + "in all keyspaces for as long as that client wants them",
                "see it with tkv ctl gc. It expires a day after the client's last run"
            )
            : null;

    public static Finding? GarbageCollection(ClusterReport report) =>
        report.GcProblem.Length == 0
            ? null
            : Warning(
                CheckNames.Pd,
                $"garbage collection fails, so old versions accumulate in all keyspaces: {report.GcProblem}",
                "PD keeps trying. See the safe points with tkv ctl gc, and the oldest locks with tkv ctl lock"
            );
}
