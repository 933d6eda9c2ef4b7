using System.Net.Sockets;
using Akka.Configuration;
using Akka.Remote;
using RocksDbSharp;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Node.Web;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Terminal;

/// <summary>Maps a failure to an exit status and a one-line message.</summary>
internal static class ExitCodeMapper
{
    public static (int ExitCode, string Message) Describe(Exception failure) =>
        failure switch
        {
            CommandException e => (e.ExitCode, e.Message),
            PortInUseException e => (ExitCode.Failed, PortInUseMessage.Describe(e, e.Host, e.Port)!),
            InvalidRequestException e => (ExitCode.BadUsage, e.Message),
            ConfigurationException e => (ExitCode.BadUsage, e.Message),
            UndeterminedException e => (ExitCode.Undetermined, $"outcome unknown: {e.Message}"),
            StorageException e => (ExitCode.Failed, e.Message),
            EngineFailedException => (ExitCode.Failed, failure.Message),
            RocksDbException e => (ExitCode.Failed, $"{e.Message}. {DiskErrors.Remedy}"),
            BackupNotFoundException e => (ExitCode.NotFound, e.Message),
            TikvException e => (ExitCode.Failed, e.Message),
            RemoteTransportException { InnerException: SocketException cause } e => (
                ExitCode.Failed,
                $"{e.Message.Replace(". See InnerException for details.", "", StringComparison.Ordinal)}: "
                    + $"{cause.Message}"
            ),
            RemoteTransportException e => (ExitCode.Failed, e.Message),
            OperationCanceledException => (ExitCode.Failed, "interrupted"),
            IOException or UnauthorizedAccessException => (ExitCode.Failed, failure.Message),
            // Akka.Remote wraps an error at its start several times.
            AggregateException { InnerExceptions.Count: 1 } e => Describe(e.InnerExceptions[0]),
            _ => (ExitCode.Failed, $"a bug in tkv: {failure}"),
        };
}
