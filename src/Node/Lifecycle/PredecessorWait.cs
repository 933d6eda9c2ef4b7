using System.Diagnostics;
using TiKvActors.Node.Web;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Delays the start of a node until its previous process, which may still be stopping, has released the data directory
/// and the ports. A node without a directory, or with a new one, doesn't wait.
/// </summary>
/// <param name="report">Told once what the node waits for, and how long.</param>
internal sealed class PredecessorWait(Action<string> report, CancellationToken cancellationToken)
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Covers the default shutdown timeout of a .NET host, 30 s, and the time to leave the cluster.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(45);

    /// <summary>The ports that the process opens besides those of the node.</summary>
    public List<(string Host, int Port)> OtherPorts { get; } = [];

    /// <summary>Whether the wait is in progress, or was cancelled.</summary>
    public bool IsWaiting { get; private set; }

    /// <summary>Waits. A port that stays in use is no error here: the code that opens it names its setting.</summary>
    /// <exception cref="StorageException">The directory is still in use after the timeout.</exception>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    public async Task WaitAsync(NodeConfig node)
    {
        var directory = node.Hocon.GetString("tikv.data-directory", "");
        if (directory.Length == 0 || !StoreEngines.Exist(directory))
            return;
        var ports = PortsOf(node).Concat(OtherPorts).ToList();
        if (FindBlocker(directory, ports) is not { } blocker)
            return;

        IsWaiting = true;
        report($"{blocker}. A previous process has {Timeout.TotalSeconds:0} s to stop");
        var waiting = Stopwatch.StartNew();
        while (waiting.Elapsed < Timeout && FindBlocker(directory, ports) is not null)
            await Task.Delay(_pollInterval, cancellationToken).ConfigureAwait(false);
        IsWaiting = false;
        if (!StoreDirectory.IsLockedByThisProcess(directory) && IsInUse(directory))
            throw new StorageException($"{StoreDirectory.DescribeUse(directory)}: {StoreDirectory.InUseRemedy}");
    }

    private static string? FindBlocker(string directory, List<(string Host, int Port)> ports)
    {
        // Another node of this process, such as that of a parallel test, is no predecessor.
        if (StoreDirectory.IsLockedByThisProcess(directory))
            return null;
        // A stopping node closes some of its ports only after its directory.
        var inUse = ports
            .Where(p => WebServer.IsPortInUse(p.Host, p.Port))
            .Select(p => $"port {p.Port} on {p.Host} is in use");
        return IsInUse(directory) ? StoreDirectory.DescribeUse(directory) : inUse.FirstOrDefault();
    }

    private static bool IsInUse(string directory) =>
        StoreDirectory.FindOwner(directory) is OwnerState.Alive or OwnerState.Unknown;

    private static IEnumerable<(string Host, int Port)> PortsOf(NodeConfig node)
    {
        if (node.Ports.IsPrivate)
            yield break;
        yield return (
            node.Hocon.GetString(ActorSystemFactory.HostPath),
            node.Hocon.GetInt(ActorSystemFactory.PortPath)
        );
        var host = node.Ports.Common.Host;
        if (!node.Ports.Enabled || Path.IsPathRooted(host))
            yield break;
        yield return (host, node.Ports.PdPort);
        if (!node.Hocon.GetStringList(ActorSystemFactory.RolesPath).Contains(NodeRoles.Store))
            yield break;
        yield return (host, node.Ports.StorePort);
        yield return (host, node.Ports.StatusPort);
    }
}
