using System.Diagnostics;
using System.Globalization;
using System.Net;
using Akka.Cluster;
using Akka.Configuration;
using TiKvActors.Actors;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Management;
using TiKvActors.Host.Terminal;
using TiKvActors.Hosting;
using TiKvActors.Hosting.Grpc;
using TiKvActors.Hosting.Grpc.Endpoints;
using TiKvActors.Hosting.Management;
using TiKvActors.Hosting.Nodes;
using TiKvActors.Protocol;
using TiKvActors.Storage;

namespace TiKvActors.Host.Server;

/// <summary>Runs <c>tkv server</c>: a node of a cluster, from its start until it is stopped.</summary>
internal sealed class ServerRun(ServerOptions options, Output output)
{
    private const string PublicHostKey = "akka.remote.dot-netty.tcp.public-hostname";

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan _reportInterval = TimeSpan.FromSeconds(5);

    /// <summary>Serves until it is cancelled.</summary>
    /// <exception cref="CommandException">The port cannot be used, or the settings are invalid.</exception>
    /// <exception cref="StorageException">
    /// The data directory cannot be used, or the store's files are found to be damaged.
    /// </exception>
    public async Task RunAsync(CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        var node = options.ToNode();
        if (!await WaitForNamesAsync(node, cancellation))
            return;
        await CheckNameAsync(node, cancellation);
        var management = options.Management(node);
        using var traces = TraceExport.Start(node.Config ?? Config.Empty);
        await using var host = await StartAsync(node, management);
        await using var web = management.Enabled ? await ManagementServer.StartAsync(host, management) : null;
        await using var probes = options.Probes is { } probe
            ? await ProbeServer.StartAsync(host, probe.Host, probe.Port + options.PortOffset)
            : null;
        host.Restarting += reason => output.Alert($"the actor system starts again: {reason.Why}");
        try
        {
            if (await ReadyAsync(host, cancellation))
            {
                if (host.Clients is { } clients)
                    await clients.Serving.WaitAsync(cancellation);
                // A program that reads a log in JSON expects nothing else on standard output.
                Action<string> print = JsonLogger.IsChosenIn(host.System.Settings.Config)
                    ? output.Message
                    : output.Line;
                print(Describe(watch.Elapsed, host, node, management) + Describe(host.Clients));
                output.Flush();
            }

            await host.Ended.WaitAsync(cancellation);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            await WaitUntilSafeAsync(host);
            output.Message("stopping: this node hands its leaders to other nodes, then leaves the cluster");
            output.Flush();
            await host.StopAsync();
        }
    }

    private async Task WaitUntilSafeAsync(TikvHost host)
    {
        if (options.StopWait == TimeSpan.Zero)
            return;
        using var limit = new CancellationTokenSource(options.StopWait);
        if (await SafeStop.WaitAsync(host, why => Report($"not safe to stop: {why}"), limit.Token) is { } needed)
            output.Alert($"warning: --stop-wait is over, so this node stops although {needed}");
    }

    /// <summary>
    /// Waits until the names on which the node listens resolve. Only then is it known whether their ports need TLS.
    /// </summary>
    /// <returns>False if the node was stopped meanwhile.</returns>
    private async Task<bool> WaitForNamesAsync(TikvNodeOptions node, CancellationToken cancellation)
    {
        var given = node.Config ?? Config.Empty;
        try
        {
            await NodeNames.WaitAsync(
                [node.Host, given.GetString("tikv.grpc.host", ""), given.GetString("tikv.management.host", "")],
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

    private static string Describe(GrpcNode? clients) =>
        clients is null
            ? ""
            : "; for clients PD "
                + $"{clients.Advertised.Pd}{(clients.StoreAddress is null ? "" : $", store {clients.Advertised.Store}")}";

    private static string Describe(TimeSpan after, TikvHost host, TikvNodeOptions node, ManagementSettings management)
    {
        var data = node.DataDirectory is null ? "" : $"; data in {node.DataDirectory}";
        var console = management.Enabled ? $"console {management.Url}; " : "";
        var roles = node.Roles.Where(Cluster.Get(host.System).SelfRoles.Contains);
        var protocol = $"actor protocol {Tikv.Get(host.System).Address}; roles {string.Join(", ", roles)}";
        return string.Create(
            CultureInfo.InvariantCulture,
            $"ready in {after.TotalSeconds:0.0} s: {console}{protocol}{data}"
        );
    }

    /// <summary>
    /// Checks that the list names this node as it names itself. Other nodes reach it only by that name; with another
    /// one it would wait for itself forever.
    /// </summary>
    private async Task CheckNameAsync(TikvNodeOptions node, CancellationToken cancellation)
    {
        var self = NetworkAddress.Join(node.Host, node.PublicPort ?? node.Port);
        var listed = JoinConfig.Parse(node.Join, node.Host);
        if (
            !node.Roles.Contains(TikvRoles.Pd)
            || listed.Contains(self)
            || node.Config?.GetString(PublicHostKey, "") is { Length: > 0 }
        )
            return;
        if (await HostNames.FindAsync(self, listed, cancellation) is not { } other)
            return;
        var otherHost = other[..other.LastIndexOf(':')];
        var advice = $"start it with --host {otherHost}, or name it {self} on every node";
        if (IPAddress.TryParse(node.Host, out _) || IPAddress.TryParse(otherHost, out _))
        {
            throw new CommandException(
                ExitCode.BadUsage,
                $"--join {other} is this node, which calls itself {self}: {advice}"
            );
        }

        // Two names prove nothing: a new pod can get the address of a deleted one, whose DNS record is still cached.
        output.Alert($"warning: --join {other} resolves to this node, {self}. If it means this node, {advice}");
    }

    private static async Task<TikvHost> StartAsync(TikvNodeOptions node, ManagementSettings management)
    {
        try
        {
            return await TikvHost.StartAsync(
                management.AddTo(node.ToConfig()),
                [.. node.Setups, new StatusEndpointsSetup(MetricsEndpoint.Map)]
            );
        }
        catch (ArgumentException e)
        {
            throw new CommandException(ExitCode.BadUsage, e.Message);
        }
        catch (Exception e) when (PortInUse.Describe(e, node.Host, node.Port) is { } problem)
        {
            throw new CommandException(ExitCode.Failed, problem);
        }
    }

    /// <returns>False if the node has ended.</returns>
    private async Task<bool> ReadyAsync(TikvHost host, CancellationToken cancellation)
    {
        var reported = Stopwatch.StartNew();
        while (!host.Ended.IsCompleted)
        {
            var now = await NodeReadiness.OfAsync(host);
            if (now.IsReady)
            {
                foreach (var warning in now.Warnings)
                    output.Alert($"warning: {warning}");
                return true;
            }

            if (reported.Elapsed > _reportInterval)
            {
                Report(now.Missing);
                reported.Restart();
            }

            await Task.Delay(_pollInterval, cancellation);
        }

        return false;
    }
}
