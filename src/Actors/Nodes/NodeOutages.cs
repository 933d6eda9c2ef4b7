using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Nodes;

/// <summary>Describes failures and shortages that keep a running node from serving. Thread-safe.</summary>
internal static class NodeOutages
{
    /// <summary>Returns the reasons why a node can't serve; empty if none.</summary>
    public static IReadOnlyList<string> Of(TikvExtension node) => [.. Find(node).Select(outage => outage.Reason)];

    /// <summary>
    /// Returns why the node is degraded; null if it isn't, or only has a full disk, and so isn't slow.
    /// </summary>
    public static string? DegradationOf(TikvExtension node) =>
        node.Health.Verdict is { Cause: not HealthCause.DiskSpace } verdict
            ? $"the node is degraded: {SlowNodeChecks.Describe(verdict)}"
            : null;

    /// <summary>Returns the reasons why a node can't serve, each with what to do about it.</summary>
    internal static IEnumerable<string> WithRemedies(TikvExtension node) =>
        Find(node).Select(outage => $"{outage.Reason.TrimEnd('.')}. {outage.Remedy}");

    private static IEnumerable<(string Reason, string Remedy)> Find(TikvExtension node)
    {
        if (node.ClosedReason is { } failure)
        {
            yield return (
                failure,
                node.Damaged.IsCompleted
                    ? "The store stays closed, and the node stops. Its log says what to do"
                    : "The store is closed, and tries to open again: check its disk, and the node's log"
            );
        }

        if (node.Store?.Router is { Failed: > 0 and var failed, Serving: var serving } && failed >= serving)
            yield return (
                $"{failed} of the store's {failed + serving} replicas have failed and are restarting",
                "The node's log says why"
            );
        if (node.Broken.IsCompleted)
            yield return (
                "the process ran out of file descriptors while .NET loaded code, and must be restarted",
                FileDescriptors.Remedy
            );
        if (FileDescriptors.AreExhausted())
            yield return (
                $"the process has no free file descriptors (limit {FileDescriptors.Limit})",
                FileDescriptors.Remedy
            );
        if (HeapMonitor.OfProcess.IsNearlyFull())
            yield return (
                HeapMonitor.OfProcess.Description,
                "Give the process more memory, or send it fewer or smaller requests"
            );
    }

    /// <summary>Returns the shortages and risks that don't yet stop the node from serving its clients.</summary>
    public static IEnumerable<string> Warnings(TikvExtension node)
    {
        if (!FileDescriptors.HasRoomFor(ConnectionKind.Client))
            yield return "the node refuses new client connections, "
                + $"because file descriptors are short (limit {FileDescriptors.Limit}). {FileDescriptors.Remedy}";
        foreach (var warning in node.CertificateWarnings.Concat(node.AccessWarnings))
            yield return warning;
    }
}
