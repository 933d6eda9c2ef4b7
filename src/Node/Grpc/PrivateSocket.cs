using System.Net.Sockets;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// The place of the Unix socket that replaces the client ports of a private node. It is in the folder <c>socket</c> of
/// the data directory, which only the node's user can enter. If that path is too long for a socket, or the file system
/// has none, it is in a temporary folder of that user. The file <c>socket/location</c> names it.
/// </summary>
internal sealed class PrivateSocket : IDisposable
{
    private const string FolderName = "socket";
    private const string LocationName = "location";

    private DirectoryInfo? _temporary;

    private PrivateSocket(string file) => FilePath = file;

    public string FilePath { get; private set; }

    /// <summary>Chooses the place, and records it. The caller must have locked the directory.</summary>
    /// <exception cref="IOException">Neither folder can have a socket.</exception>
    public static PrivateSocket Create(string directory)
    {
        var folder = Path.GetFullPath(Path.Combine(directory, FolderName));
        DurableFile.CreatePrivateDirectory(folder);
        // A previous process may still be stopping, and then deletes the socket of its own name.
        var name = Path.ChangeExtension(Path.GetRandomFileName(), "sock");
        var socket = new PrivateSocket(Path.Combine(folder, name));
        try
        {
            if (CheckBind(socket.FilePath) is { } problem)
                socket.MoveToTemporaryFolder(name, problem);
            // Other processes may see the directory under another path, for example outside a container.
            File.WriteAllText(Path.Combine(folder, LocationName), socket._temporary is null ? name : socket.FilePath);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Deletes what an earlier node has left. The caller must have locked the directory.</summary>
    public static void Clear(string directory)
    {
        var folder = Path.Combine(directory, FolderName);
        if (!Directory.Exists(folder))
            return;
        foreach (var file in Directory.GetFiles(folder, "*.sock").Append(Path.Combine(folder, LocationName)))
            File.Delete(file);
    }

    /// <summary>Returns the socket's path; null unless a private node has opened it.</summary>
    /// <exception cref="UnauthorizedAccessException">The node belongs to another user.</exception>
    public static string? Find(string directory)
    {
        var folder = Path.Combine(directory, FolderName);
        try
        {
            var socket = Path.Combine(folder, File.ReadAllText(Path.Combine(folder, LocationName)));
            return File.Exists(socket) ? socket : null;
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }

    public void Dispose()
    {
        if (Directory.Exists(_temporary?.FullName))
            _temporary.Delete(recursive: true);
    }

    private void MoveToTemporaryFolder(string name, string reason)
    {
        var failure = $"the node can't create its socket {FilePath} ({reason})";
        const string Remedy = "Choose another directory, or give the node a Port";
        try
        {
            _temporary = Directory.CreateTempSubdirectory("tkv-");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new IOException($"{failure}, nor a temporary folder ({e.Message}). {Remedy}", e);
        }

        FilePath = Path.Combine(_temporary.FullName, name);
        if (CheckBind(FilePath) is { } problem)
            throw new IOException($"{failure}, nor {FilePath} ({problem}). {Remedy}");
    }

    /// <returns>Null if a socket can have this path; otherwise why it can't.</returns>
    private static string? CheckBind(string file)
    {
        try
        {
            // Closing the socket deletes its file.
            using var probe = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            probe.Bind(new UnixDomainSocketEndPoint(file));
            return null;
        }
        catch (ArgumentOutOfRangeException)
        {
            return "the path is too long";
        }
        catch (Exception e) when (e is SocketException or PlatformNotSupportedException)
        {
            return e.Message;
        }
    }
}
