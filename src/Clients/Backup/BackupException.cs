using TiKvActors.Client;

namespace TiKvActors.Backup;

/// <summary>A backup, restore or bulk load has failed. The message says why, and what is left of it.</summary>
public class BackupException(string message, Exception? inner = null) : TikvException(message, inner);

/// <summary>The location has no such backup.</summary>
public sealed class BackupNotFoundException(string message) : BackupException(message);

/// <summary>A file of a backup is missing, altered, archived, or of a newer format. The message names it.</summary>
public sealed class BackupUnreadableException(string message, Exception? inner = null) : BackupException(message, inner)
{
    /// <summary>The full name of the file if it is in an offline storage tier; otherwise null.</summary>
    internal string? ArchivedFile { get; private init; }

    internal static BackupUnreadableException Archived(string file) =>
        new($"{file} is archived, and must be moved to an online storage tier to be read") { ArchivedFile = file };
}

/// <summary>A restore or bulk load was refused because its range has keys or locks. No key was written.</summary>
public sealed class TargetNotEmptyException(string message) : BackupException(message);

/// <summary>A job has failed and cannot be resumed.</summary>
internal sealed class JobEndedException(string message) : BackupException(message);

/// <summary>A job with the route <see cref="TransferRoute.Nodes"/> was refused before it moved any data.</summary>
internal sealed class RouteRefusedException(string problem)
    : BackupException(
        $"the nodes cannot move the data: {problem}. To let it pass through this client, "
            + "choose the route Auto or Client (tkv: --via auto or --via client)"
    );
