using System.CommandLine;
using System.CommandLine.Parsing;
using System.Diagnostics;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client.Transport;
using TiKvActors.Cluster.Membership;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Server;

/// <summary>Starts the private node that serves one command in the data directory of a stopped application.</summary>
internal static class TemporaryNode
{
    /// <summary>
    /// The application's settings and release are unknown. So the node keeps all old versions of keys, and the cluster
    /// version. It logs nothing, because the standard output belongs to the command.
    /// </summary>
    private const string Settings = """
        tikv.gc.enabled = off
        tikv.internal.cluster.allows-new-version = off
        tikv.resources.share = 0.75
        akka.loglevel = OFF
        akka.stdout-loglevel = OFF
        akka.cluster.periodic-tasks-initial-delay = 100ms
        """;

    private static readonly TimeSpan _readyTimeout = TimeSpan.FromMinutes(1);

    /// <summary>A live owner changes its mark within this time.</summary>
    private static readonly TimeSpan _silentWait = TimeSpan.FromSeconds(2);

    /// <returns>Null unless <c>--data</c> names a data directory that no process uses.</returns>
    /// <exception cref="CommandException">The directory belongs to a cluster of several nodes.</exception>
    public static async Task<TikvNode?> StartIfStoppedAsync(
        ParseResult parsed,
        TextWriter messages,
        CancellationToken cancellation
    )
    {
        if (
            DataDirectoryOption.Read(parsed) is not { } directory
            || !StoreEngines.Exist(directory)
            || await IsInUseAsync(directory, messages, cancellation)
        )
            return null;
        if (DirectoryPeers.Exist(directory))
            throw new CommandException(
                ExitCode.Failed,
                $"--data {directory}: its cluster has other nodes. Start them, and give PD's address with --endpoint"
            );
        // The directory may be a copy, whose tasks would write into the locations of the original.
        var runsBackups =
            parsed.CommandResult is
            { Parent: CommandResult { Command.Name: "log" or "schedule" }, Command.Name: "start" or "stop" or "run" };
        return await StartAsync(directory, apiMode: null, runsBackups, messages, cancellation);
    }

    /// <param name="apiMode">That of a new directory; null for an existing one.</param>
    public static async Task<TikvNode> StartAsync(
        string directory,
        string? apiMode,
        bool runsBackups,
        TextWriter messages,
        CancellationToken cancellation
    )
    {
        var output = new Output(TextWriter.Null, messages, json: false);
        output.Message($"no node runs in {directory}, so this command starts one until it ends");
        var options = new NodeOptions
        {
            DataDirectory = Path.GetFullPath(directory),
            ApiMode = apiMode,
            MayBePrivate = true,
            Port = StoredPortOf(directory) ?? NodeOptions.DefaultPort,
            Settings = runsBackups ? Settings : $"{Settings}\ntikv.internal.pd.runs-backups = off",
        };
        var node = await TikvNode.StartAsync(options.ToConfig());
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(_readyTimeout);
        var missing = "";
        try
        {
            if (!await node.WaitUntilReadyAsync(now => missing = now.Missing, timeout.Token))
                await node.Ended;
            return node;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            // The command may be the remedy, such as a deletion on a full disk.
            output.Alert($"warning: the node is not ready: {missing}");
            return node;
        }
        catch
        {
            await node.DisposeAsync();
            throw;
        }
    }

    private static async Task<bool> IsInUseAsync(string directory, TextWriter messages, CancellationToken cancellation)
    {
        var waiting = Stopwatch.StartNew();
        var isAnnounced = false;
        while (true)
        {
            var owner = StoreDirectory.FindOwner(directory);
            if (owner != OwnerState.Unknown)
                return owner == OwnerState.Alive;
            if (!isAnnounced && waiting.Elapsed > _silentWait)
            {
                isAnnounced = true;
                new Output(TextWriter.Null, messages, json: false).Message(
                    $"the last node in {directory} did not stop cleanly. Making sure that it has ended ..."
                );
            }

            await Task.Delay(OwnerMarkObserver.PollInterval, cancellation);
        }
    }

    /// <summary>The node keeps its name. Otherwise an application with a port would later dial the other one.</summary>
    private static int? StoredPortOf(string directory) =>
        MemberCache.Peek(directory) is { } members && MemberTableRules.Present(members.Table).ToList() is [var own]
            ? Endpoint.Parse(own.Address).Port
            : null;
}
