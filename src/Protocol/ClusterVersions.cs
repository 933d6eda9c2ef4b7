namespace TiKvActors.Protocol;

/// <summary>
/// The cluster versions. Each one adds features that nodes without it would not understand, and nodes use these only
/// once the cluster has reached it. See "Add a feature that older nodes don't understand" in CONTRIBUTING.md.
/// </summary>
internal static class ClusterVersions
{
    /// <summary>The features of the first release. Every cluster has at least this version.</summary>
    public const uint First = 1;

    /// <summary>
    /// The features of 1.0.0-rc.2: regions above 256 MiB, one-phase commits that validate reads, and PD's backups to
    /// Azure.
    /// </summary>
    public const uint Second = 2;

    /// <summary>
    /// The features of 1.0.0-rc.3: reads that map keys, scans without a timestamp, and changes that PD only checks.
    /// </summary>
    public const uint Third = 3;

    /// <summary>
    /// The features of 1.0.0-rc.4: conditions of commits, and transaction sessions that run on the node that they began
    /// on.
    /// </summary>
    public const uint Fourth = 4;

    public const uint Oldest = First;

    public const uint Newest = Fourth;
}
