using System.Diagnostics;
using System.Globalization;
using System.Net;
using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Management;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Http;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;
using TiKvActors.Storage;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Host.Server;

/// <summary>Runs <c>tkv server</c>: a node of a cluster, from its start until it is stopped.</summary>
internal sealed class ServerRunner(ServerOptions options, Output output)
{
    private const string PublicHostKey = "akka.remote.dot-netty.tcp.public-hostname";

    private static readonly TimeSpan _reportInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan _slowStartTime = TimeSpan.FromSeconds(15);

    /// <summary>Serves until it is cancelled.</summary>
    /// <exception cref="CommandException">The port cannot be used, or the settings are invalid.</exception>
    /// <exception cref="StorageException">
    /// The data directory cannot be used, or the store's files are found to be damaged.
    /// </exception>
    public async Task RunAsync(CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        var nodeOptions = options.ToNode();
        if (!await WaitForNamesAsync(nodeOptions, cancellation))
            return;
        await CheckNameAsync(nodeOptions, cancellation);
        var management = options.Management(nodeOptions);
        using var traces = TraceExport.Start(nodeOptions.Config ?? Config.Empty);
        var predecessor = CreatePredecessorWait(management, cancellation);
        await using var node = await ReportWhileStartingAsync(
            () => StartAsync(nodeOptions, management, predecessor),
            predecessor
        );
        if (node is null)
            return;
        await using var web = management.Enabled ? await ManagementServer.StartAsync(node, management) : null;
        await using var probes = options.Probes is { } probe
            ? await HealthProbeServer.StartAsync(node, probe.Host, probe.Port + options.PortOffset)
            : null;
        node.Restarting += reason => output.Alert($"the actor system starts again: {reason.Reason}");
        try
        {
            if (await ReadyAsync(node, cancellation))
            {
                // A program that reads a log in JSON expects nothing else on standard output.
                Action<string> print = JsonLogger.IsChosenIn(node.System.Settings.Config)
                    ? output.Message
                    : output.Line;
                print(Describe(watch.Elapsed, node, nodeOptions, management) + Describe(node.Ports));
                output.Flush();
            }

            await node.Ended.WaitAsync(cancellation);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            await WaitUntilSafeAsync(node);
            output.Message("stopping: this node transfers its leaders to other nodes, then leaves the cluster");
            output.Flush();
            await node.StopAsync();
        }
    }

    private async Task WaitUntilSafeAsync(TikvNode node)
    {
        if (options.StopWait == TimeSpan.Zero)
            return;
        using var limit = new CancellationTokenSource(options.StopWait);
        if (
            await node.WaitUntilSafeToStopAsync(error => Report($"not safe to stop: {error}"), limit.Token) is
            { } needed
        )
            output.Alert($"warning: --stop-wait has expired, so this node stops although {needed}");
    }

    /// <summary>
    /// Waits until the names on which the node listens resolve. Only then is it known whether their ports need TLS.
    /// </summary>
    /// <returns>False if the node was stopped meanwhile.</returns>
    private async Task<bool> WaitForNamesAsync(NodeOptions nodeOptions, CancellationToken cancellation)
    {
        var given = nodeOptions.Config ?? Config.Empty;
        try
        {
            await HostNameResolver.WaitAsync(
                [nodeOptions.Host, given.GetString("tikv.grpc.host", ""), given.GetString("tikv.management.host", "")],
                Report,
                cancellation
            );
            return true;
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            return false;
        }
    }

    private void Report(string missing)
    {
        output.Message($"waiting: {missing}");
        output.Flush();
    }

    private static string Describe(ClientPorts? clients) =>
        clients is null
            ? ""
            : "; for clients PD "
                + $"{clients.Advertised.Pd}{(clients.StoreAddress is null ? "" : $", store {clients.Advertised.Store}")}";

    private static string Describe(
        TimeSpan after,
        TikvNode node,
        NodeOptions nodeOptions,
        ManagementSettings management
    )
    {
        var data = nodeOptions.DataDirectory is null ? "" : $"; data in {nodeOptions.DataDirectory}";
        var console = management.Enabled ? $"console {management.Url}; " : "";
        var roles = nodeOptions.Roles.Where(AkkaCluster.Get(node.System).SelfRoles.Contains);
        var protocol = $"actor protocol {Tikv.Get(node.System).Address}; roles {string.Join(", ", roles)}";
        return string.Create(
            CultureInfo.InvariantCulture,
            $"ready in {after.TotalSeconds:0.0} s: {console}{protocol}{data}"
        );
    }

    /// <summary>
    /// Checks that the list names this node as it names itself. Other nodes reach it only by that name; with another
    /// one it would wait for itself forever.
    /// </summary>
    private async Task CheckNameAsync(NodeOptions nodeOptions, CancellationToken cancellation)
    {
        var self = NetworkAddress.Join(nodeOptions.Host, nodeOptions.PublicPort ?? nodeOptions.Port);
        var listed = JoinConfig.Parse(nodeOptions.Join, nodeOptions.Host);
        if (
            !nodeOptions.Roles.Contains(NodeRoles.Pd)
            || listed.Contains(self)
            || nodeOptions.Config?.GetString(PublicHostKey, "") is { Length: > 0 }
        )
            return;
        if (await HostNameMatcher.FindAsync(self, listed, cancellation) is not { } other)
            return;
        var otherHost = other[..other.LastIndexOf(':')];
        var advice = $"start it with --host {otherHost}, or name it {self} on every node";
        if (IPAddress.TryParse(nodeOptions.Host, out _) || IPAddress.TryParse(otherHost, out _))
        {
            throw new CommandException(
                ExitCode.BadUsage,
                $"--join {other} is this node, which calls itself {self}: {advice}"
            );
        }

        // Two names prove nothing: a new pod can get the address of a deleted one, whose DNS record is still cached.
        output.Alert($"warning: --join {other} resolves to this node, {self}. If it means this node, {advice}");
    }

    private PredecessorWait CreatePredecessorWait(ManagementSettings management, CancellationToken cancellation)
    {
        var predecessor = new PredecessorWait(Report, cancellation);
        if (management.Enabled)
            predecessor.OtherPorts.Add((management.Host, management.Port));
        if (options.Probes is { } probe)
            predecessor.OtherPorts.Add((probe.Host, probe.Port + options.PortOffset));
        return predecessor;
    }

    /// <summary>A disk that hangs blocks the start before the node can report anything itself.</summary>
    private async Task<TikvNode?> ReportWhileStartingAsync(Func<Task<TikvNode?>> start, PredecessorWait predecessor)
    {
        var starting = Task.Run(start);
        while (await Task.WhenAny(starting, Task.Delay(_slowStartTime)) != starting)
        {
            if (!predecessor.IsWaiting)
                Report("the node is still opening its data directory. If this lasts, check the disk");
        }

        return await starting;
    }

    /// <returns>Null if the node was stopped while it waited for its predecessor.</returns>
    private static async Task<TikvNode?> StartAsync(
        NodeOptions nodeOptions,
        ManagementSettings management,
        PredecessorWait predecessor
    )
    {
        try
        {
            return await TikvNode.StartAsync(
                management.AddTo(nodeOptions.ToConfig()),
                [.. nodeOptions.Setups, new StatusEndpointsSetup(MetricsEndpoint.Map)],
                predecessor: predecessor
            );
        }
        catch (OperationCanceledException) when (predecessor.IsWaiting)
        {
            return null;
        }
        catch (ArgumentException e)
        {
            throw new CommandException(ExitCode.BadUsage, e.Message);
        }
        catch (Exception e) when (PortInUseMessage.Describe(e, nodeOptions.Host, nodeOptions.Port) is { } problem)
        {
            throw new CommandException(ExitCode.Failed, problem);
        }
    }

    /// <returns>False if the node has stopped.</returns>
    private Task<bool> ReadyAsync(TikvNode node, CancellationToken cancellation)
    {
        var reported = Stopwatch.StartNew();
        return node.WaitUntilReadyAsync(Show, cancellation);

        void Show(NodeReadiness now)
        {
            if (now.IsReady)
            {
                foreach (var warning in now.Warnings)
                    output.Alert($"warning: {warning}");
            }
            else if (reported.Elapsed > _reportInterval)
            {
                Report(now.Missing);
                reported.Restart();
            }
        }
    }
}
