using System.CommandLine;
using TiKvActors.Backup;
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
            || StoreDirectory.CheckUnlocked(directory) is not null
        )
            return null;
        if (PrivateNode.HasOtherMembers(directory))
            throw new CommandException(
                ExitCode.Failed,
                $"--data {directory}: its cluster has other nodes. Start them, and give PD's address with --endpoint"
            );
        return await StartAsync(directory, apiMode: null, messages, cancellation);
    }

    /// <summary>Creates an empty database in the API mode of the backup that is to be restored.</summary>
    /// <param name="name">The backup or log; null if the restore chooses it.</param>
    /// <returns>Null unless <c>--data</c> names a directory without a database.</returns>
    public static async Task<TikvNode?> StartIfNewAsync(
        ParseResult parsed,
        BackupLocation location,
        string? name,
        CancellationToken cancellation
    )
    {
        if (DataDirectoryOption.Read(parsed) is not { } directory || StoreEngines.Exist(directory))
            return null;
        var backups = (await location.ListAsync(cancellation)).Where(b => b.State == BackupState.Complete).ToList();
        var backup = backups.Find(b => b.Name == name);
        if (backup is null && name is not null)
        {
            var log = (await location.ListLogsAsync(cancellation)).FirstOrDefault(log => log.Name == name);
            backups.RemoveAll(b => b.ClusterId != log?.ClusterId);
        }

        // If there is none, GetAsync throws the usual error before the directory is created.
        backup ??= backups.LastOrDefault() ?? await location.GetAsync(name, cancellationToken: cancellation);
        var apiMode = $"{backup.ApiVersion}".ToLowerInvariant();
        return await StartAsync(directory, apiMode, parsed.InvocationConfiguration.Error, cancellation);
    }

    private static async Task<TikvNode> StartAsync(
        string directory,
        string? apiMode,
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
            Settings = Settings,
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
}
