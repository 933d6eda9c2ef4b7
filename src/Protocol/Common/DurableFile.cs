using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace TiKvActors.Protocol.Common;

/// <summary>Writes small files atomically: after a crash a file is either complete or not there.</summary>
internal static partial class DurableFile
{
    public static void Write(string path, ReadOnlySpan<byte> bytes)
    {
        var temporary = path + ".tmp";
        using (var file = new FileStream(temporary, FileMode.Create, FileAccess.Write, FileShare.None))
        {
            file.Write(bytes);
            Sync(file);
        }
        File.Move(temporary, path, overwrite: true);
        SyncDirectory(Path.GetDirectoryName(path)!);
    }

    /// <summary>Truncates a file, durably.</summary>
    public static void Cut(string path, long length)
    {
        using var file = new FileStream(path, FileMode.Open, FileAccess.Write, FileShare.None);
        file.SetLength(length);
        Sync(file);
    }

    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    /// <summary>
    /// Creates a directory, and missing ones above it, that other users of the machine can't enter. Makes the names of
    /// these directories durable, even if an earlier process created them and crashed before that.
    /// </summary>
    public static void CreateDirectory(string path)
    {
        var parent = Path.GetDirectoryName(path);
        if (parent is not null && !Directory.Exists(parent))
            CreateDirectory(parent);
        if (OperatingSystem.IsWindows())
            Directory.CreateDirectory(path);
        else
            Directory.CreateDirectory(path, Private);
        if (parent is not null)
            SyncDirectory(parent);
    }

    /// <summary>
    /// Like <see cref="CreateDirectory"/>, but also keeps other users out of a directory that already exists.
    /// </summary>
    public static void CreatePrivateDirectory(string path)
    {
        CreateDirectory(path);
        if (OperatingSystem.IsWindows())
            return;
        try
        {
            File.SetUnixFileMode(path, Private);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // On some mounts, such as SMB shares, the mount's options decide the mode. Its group was chosen on purpose.
            const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;
            if ((File.GetUnixFileMode(path) & Others) != 0)
                throw new IOException(
                    $"every user of this machine can enter {path}, and chmod is refused there. Mount the file system "
                        + "with dir_mode=0700 and this user's uid, or make this user the directory's owner",
                    e
                );
        }
    }

    /// <summary>Makes the file names in a directory durable. Windows does that on its own.</summary>
    public static void SyncDirectory(string path)
    {
        const int readOnly = 0;
        if (OperatingSystem.IsWindows())
            return;
        var descriptor = Open(path, readOnly);
        if (descriptor < 0)
            throw new IOException($"cannot open directory {path}: {Marshal.GetLastPInvokeErrorMessage()}");
        using var handle = new SafeFileHandle(descriptor, ownsHandle: true);
        if (!TrySync(descriptor))
            throw new IOException($"cannot sync directory {path}: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    /// <summary>
    /// Syncs a file. Calls fsync directly, because FileStream.Flush(flushToDisk: true) doesn't report disk errors.
    /// </summary>
    public static void Sync(FileStream file)
    {
        file.Flush(flushToDisk: OperatingSystem.IsWindows());
        if (!OperatingSystem.IsWindows() && !TrySync((int)file.SafeFileHandle.DangerousGetHandle()))
            throw new IOException($"cannot sync {file.Name}: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    /// <summary>On macOS, fsync leaves the data in the disk's cache. Some file systems there offer no more.</summary>
    private static bool TrySync(int descriptor)
    {
        const int fullSync = 51;
        const int ioError = 5;
        if (OperatingSystem.IsMacOS())
        {
            if (Control(descriptor, fullSync) != -1)
                return true;
            if (Marshal.GetLastPInvokeError() == ioError)
                return false;
        }

        return FSync(descriptor) == 0;
    }

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    private static partial int Control(int descriptor, int command);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int FSync(int descriptor);
}
