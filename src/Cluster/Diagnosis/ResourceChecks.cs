using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using static TiKvActors.Cluster.Diagnosis.FindingText;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>
/// Checks the problems that nodes report, and whether they are running out of disk space, file descriptors or memory.
/// </summary>
internal static class ResourceChecks
{
    /// <summary>
    /// A large disk is not short of space while it has this much, and more than the node's files take.
    /// </summary>
    private const ulong AmpleBytes = 5UL << 30;

    private const string Relieve =
        "docs/operating/troubleshooting.md#relieve-a-node-that-is-short-of-memory-or-file-descriptors";

    /// <param name="IsShort">Returns whether the resource is running out.</param>
    /// <param name="Left">Returns the remaining fraction of the resource.</param>
    private sealed record Resource(
        string Check,
        string Name,
        Func<NodeResources, bool> IsShort,
        Func<NodeResources, double> Left,
        Func<NodeResources, string> Statistics,
        string Remedy
    );

    private static readonly Resource[] _resources =
    [
        new(
            CheckNames.Disks,
            "disk space",
            r => r.AvailableBytes < Math.Min(r.DiskBytes / 10, Math.Max(r.UsedBytes, AmpleBytes)),
            r => (double)r.AvailableBytes / r.DiskBytes,
            r => $"{Sizes.Text(r.AvailableBytes)} of {Sizes.Text(r.DiskBytes)} are free",
            "free some space or add a store, before writes are refused "
                + "(docs/operating/troubleshooting.md#free-a-full-disk)"
        ),
        // A node refuses new clients from a little more than half of the limit: it keeps the rest for its files.
        new(
            CheckNames.Descriptors,
            "file descriptors",
            r => r.OpenFilesLimit > 0 && r.OpenFiles > r.OpenFilesLimit / 2,
            r => 1 - ((double)r.OpenFiles / r.OpenFilesLimit),
            r => $"{r.OpenFiles} of {r.OpenFilesLimit} are in use",
            $"raise the open file limit to 65536, or find the program that holds the connections ({Relieve})"
        ),
        new(
            CheckNames.Descriptors,
            "descriptors for SST files, so reads are slow",
            r => r.OpenSstFilesLimit > 0 && r.SstFiles > r.OpenSstFilesLimit,
            r => (double)r.OpenSstFilesLimit / r.SstFiles,
            r => $"only {r.OpenSstFilesLimit} of {r.SstFiles} stay open",
            "raise the open file limit, and check tikv.storage.data.max-open-files "
                + "(docs/operating/configuration.md#file-descriptors)"
        ),
        new(
            CheckNames.Memory,
            "memory",
            r => r.MemoryLimitBytes > 0 && r.MemoryBytes > r.MemoryLimitBytes / 10 * 9,
            r => 1 - ((double)r.MemoryBytes / r.MemoryLimitBytes),
            r => $"{Sizes.Text(r.MemoryBytes)} of {Sizes.Text(r.MemoryLimitBytes)} are in use",
            "add memory, or lower tikv.resources.memory (docs/operating/configuration.md#memory)"
        ),
    ];

    /// <param name="nodes">The nodes that have responded.</param>
    public static IEnumerable<Finding> Run(IReadOnlyList<NodeReport> nodes)
    {
        // A shortage is the likely cause of a node's problems, so it gets no finding of its own.
        if (nodes.Where(n => n.Problems.Count > 0).ToList() is [_, ..] withProblems)
        {
            var what = withProblems.TrueForAll(HasFullDisk) ? "a full disk" : "a problem";
            var finding = Found(
                withProblems.Exists(HasFullDisk) ? Severity.Critical : Severity.Warning,
                CheckNames.Nodes,
                $"{Nodes(withProblems)} {(withProblems.Count == 1 ? "has" : "have")} {what}",
                remedy: ""
            );
            finding.RelatedChecks.AddRange(
                _resources.Where(r => withProblems.Exists(n => IsShort(n, r))).Select(r => r.Check).Distinct()
            );
            yield return finding.Quoting(withProblems.SelectMany(n => n.Problems));
        }

        foreach (var resource in _resources)
        {
            var affected = nodes.Where(n => n.Problems.Count == 0 && IsShort(n, resource)).ToList();
            if (affected.MinBy(n => resource.Left(n.Resources)) is not { } worst)
                continue;
            var (verb, where) = affected.Count == 1 ? ("is", "") : ("are", $" on {worst.Address}");
            yield return Warning(
                resource.Check,
                $"{Nodes(affected)} {verb} short of {resource.Name}: {resource.Statistics(worst.Resources)}{where}",
                resource.Remedy
            );
        }
    }

    private static bool IsShort(NodeReport node, Resource resource) =>
        node.Resources is { } resources && resource.IsShort(resources);

    public static bool HasFullDisk(NodeReport node) => node.Resources is { DiskBytes: > 0, AvailableBytes: 0 };
}
