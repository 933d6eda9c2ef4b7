using System.CommandLine;
using TiKvActors.Backup;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Server;

/// <summary>Creates the database for a restore whose <c>--data</c> names a directory without one.</summary>
internal static class DirectoryRestore
{
    /// <summary>
    /// Runs a restore, in a new database if it needs one. If that fails and cannot be resumed, the database is deleted,
    /// because an application would start on it without its data.
    /// </summary>
    /// <param name="name">The backup or log; null if the restore chooses it.</param>
    public static async Task RunAsync(
        CommonOptions common,
        ParseResult parsed,
        BackupLocation location,
        string? name,
        Func<Task> restore,
        CancellationToken cancellation
    )
    {
        if (DataDirectoryOption.Read(parsed) is not { } directory || StoreEngines.Exist(directory))
        {
            await restore();
            return;
        }

        var apiMode = await FindApiModeAsync(location, name, cancellation);
        var earlierEntries = Directory.Exists(directory) ? Directory.GetFileSystemEntries(directory) : null;
        var messages = parsed.InvocationConfiguration.Error;
        var node = await TemporaryNode.StartAsync(directory, apiMode, runsBackups: false, messages, cancellation);
        var isAbandoned = false;
        try
        {
            await restore();
        }
        catch
        {
            await using var client = await common.ConnectAsync(parsed, CancellationToken.None);
            isAbandoned = await client.Imports.ListAsync(CancellationToken.None) is [];
            throw;
        }
        finally
        {
            await node.DisposeAsync();
            if (isAbandoned)
                Delete(directory, earlierEntries);
        }
    }

    private static async Task<string> FindApiModeAsync(
        BackupLocation location,
        string? name,
        CancellationToken cancellation
    )
    {
        var backups = (await location.ListAsync(cancellation)).Where(b => b.State == BackupState.Complete).ToList();
        var backup = backups.Find(b => b.Name == name);
        if (backup is null && name is not null)
        {
            var log = (await location.ListLogsAsync(cancellation)).FirstOrDefault(log => log.Name == name);
            backups.RemoveAll(b => b.ClusterId != log?.ClusterId);
        }

        // If there is none, GetAsync throws the usual error.
        backup ??= backups.LastOrDefault() ?? await location.GetAsync(name, cancellationToken: cancellation);
        return $"{backup.ApiVersion}".ToLowerInvariant();
    }

    /// <param name="earlierEntries">What the directory had before; null if it didn't exist.</param>
    private static void Delete(string directory, string[]? earlierEntries)
    {
        var created = earlierEntries is null
            ? [directory]
            : Directory.GetFileSystemEntries(directory).Except(earlierEntries);
        foreach (var path in created)
        {
            if (Directory.Exists(path))
                Directory.Delete(path, recursive: true);
            else
                File.Delete(path);
        }
    }
}
