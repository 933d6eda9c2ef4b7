namespace TiKvActors.Cluster.Diagnosis;

internal static class CheckNames
{
    public const string Nodes = "nodes";
    public const string Pd = "pd";
    public const string Regions = "regions";
    public const string Redundancy = "redundancy";
    public const string Disks = "disks";
    public const string Clocks = "clocks";
    public const string Descriptors = "descriptors";
    public const string Memory = "memory";
    public const string Versions = "versions";
    public const string Settings = "settings";
    public const string Backups = "backups";

    public static IReadOnlyList<string> All { get; } =
    [Nodes, Pd, Regions, Redundancy, Disks, Clocks, Descriptors, Memory, Versions, Settings, Backups];
}
