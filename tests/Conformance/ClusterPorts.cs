namespace TiKvActors.Conformance;

/// <summary>
/// The addresses at which a playground of three stores serves TiKV's clients. node/cluster.js reads the properties by
/// these names.
/// </summary>
internal sealed record ClusterPorts(string[] Pds, string[] Stores, string[] Statuses)
{
    private const int FirstPd = 2379;
    private const int FirstStore = 20160;
    private const int FirstStatus = 20180;

    public static ClusterPorts At(int offset) =>
        new(All(FirstPd, offset), All(FirstStore, offset), All(FirstStatus, offset));

    private static string[] All(int first, int offset) =>
        [.. Enumerable.Range(0, 3).Select(n => $"127.0.0.1:{first + offset + n}")];
}
