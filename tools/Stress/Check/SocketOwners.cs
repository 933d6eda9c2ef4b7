using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Determines which process opened a connection on loopback, from the tables that Linux keeps in /proc.
/// </summary>
internal static class SocketOwners
{
    private const string Table = "/proc/net/tcp";
    private const int LocalAddress = 1,
        RemoteAddress = 2,
        Inode = 9;

    /// <summary>Why the owners of connections can't be found; null if they can.</summary>
    public static string? Problem =>
        File.Exists(Table)
            ? null
            : $"partitions are skipped: they need {Table} (Linux) to find the process that opened a connection";

    /// <returns>Null if it was none of the processes, or if the connection is already closed.</returns>
    public static int? Find(Socket accepted, IEnumerable<int> processes)
    {
        if (
            accepted is not { RemoteEndPoint: IPEndPoint from, LocalEndPoint: IPEndPoint to }
            || InodeOf(from.Port, to.Port) is not { } inode
        )
            return null;
        var socket = $"socket:[{inode}]";
        foreach (var process in processes)
            if (Holds(process, socket))
                return process;
        return null;
    }

    private static string? InodeOf(int port, int dialled)
    {
        var local = Suffix(port);
        var remote = Suffix(dialled);
        // .NET prefers sockets of IPv6, even for addresses of IPv4.
        foreach (var line in new[] { Table, $"{Table}6" }.Where(File.Exists).SelectMany(File.ReadLines))
        {
            var words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
            if (words.Length <= Inode)
                continue;
            var from = words[LocalAddress];
            var to = words[RemoteAddress];
            if (from.EndsWith(local, StringComparison.Ordinal) && to.EndsWith(remote, StringComparison.Ordinal))
                return words[Inode];
        }

        return null;
    }

    private static string Suffix(int port) => string.Create(CultureInfo.InvariantCulture, $":{port:X4}");

    private static bool Holds(int process, string socket)
    {
        try
        {
            return Directory
                .EnumerateFiles(string.Create(CultureInfo.InvariantCulture, $"/proc/{process}/fd"))
                .Any(file => TargetOf(file) == socket);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has exited meanwhile.
            return false;
        }
    }

    /// <returns>Null if the process has closed the file meanwhile. Its other files may still be open.</returns>
    private static string? TargetOf(string file)
    {
        try
        {
            return File.ResolveLinkTarget(file, returnFinalTarget: false)?.Name;
        }
        catch (IOException)
        {
            return null;
        }
    }
}
