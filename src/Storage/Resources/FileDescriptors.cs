using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace TiKvActors.Storage.Resources;

/// <summary>
/// The kinds of incoming connections, in the order in which they are refused when file descriptors run short.
/// </summary>
internal enum ConnectionKind
{
    Client,
    Management,
    Node,
}

/// <summary>
/// Keeps incoming connections from taking the file descriptors that the engines and .NET need. The system always hands
/// out the lowest free number. So a connection with a high number is closed immediately, and the high numbers remain
/// for files. This needs no counting, and takes account of other nodes in the process, of the application, and of a
/// limit that changes. Thread-safe.
/// </summary>
internal static partial class FileDescriptors
{
    /// <summary>The lowest limit with which a node can run. .NET alone keeps a few hundred files open.</summary>
    public const int MinLimit = 1024;

    /// <summary>The advice for all errors that a lack of descriptors causes.</summary>
    public const string Remedy =
        "Raise the open file limit (ulimit -n, or LimitNOFILE in systemd), or find out what holds so many";

    private const int TooManyInSystem = 23;
    private const int TooManyInProcess = 24;

    private static long _refusedConnections;

    /// <summary>The process's limit of open files and connections. Windows has none.</summary>
    public static long Limit =>
        !OperatingSystem.IsWindows() && GetLimit(OperatingSystem.IsLinux() ? 7 : 8, out var limit) == 0
            ? (long)Math.Min(limit.Current, int.MaxValue)
            : int.MaxValue;

    public static long RefusedConnections => Volatile.Read(ref _refusedConnections);

    /// <summary>
    /// Returns the number of the process's open files and connections; 0 if the system doesn't list them.
    /// </summary>
    public static long CountOpen()
    {
        var folder = OperatingSystem.IsLinux() ? "/proc/self/fd" : "/dev/fd";
        try
        {
            return OperatingSystem.IsWindows() ? 0 : Directory.EnumerateFileSystemEntries(folder).LongCount();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Reading the list takes a descriptor, too.
            return IsCauseOf(e) ? Limit : 0;
        }
    }

    /// <summary>Returns whether a new connection may stay open. If not, it counts as refused.</summary>
    public static bool Admit(Socket accepted, ConnectionKind kind)
    {
        if (OperatingSystem.IsWindows() || accepted.SafeHandle.DangerousGetHandle() < FirstRefused(kind, Limit))
            return true;
        CountRefusal();
        return false;
    }

    /// <summary>Counts a connection that was refused for another limit.</summary>
    public static void CountRefusal() => Interlocked.Increment(ref _refusedConnections);

    /// <summary>Returns whether a connection of this kind would be admitted now.</summary>
    public static bool HasRoomFor(ConnectionKind kind) =>
        OperatingSystem.IsWindows() || NthFree(1) < FirstRefused(kind, Limit);

    /// <summary>Returns whether the process can open no more files, or hardly any.</summary>
    public static bool AreExhausted() => !OperatingSystem.IsWindows() && NthFree(4) == long.MaxValue;

    /// <summary>Returns whether an exception, or one of its causes, reports that no descriptor was free.</summary>
    public static bool IsCauseOf(Exception? failure) =>
        failure is not null
        && (
            failure.Message.Contains("Too many open files", StringComparison.Ordinal)
            || (failure is IOException { HResult: TooManyInProcess or TooManyInSystem } && !OperatingSystem.IsWindows())
            || IsCauseOf(failure.InnerException)
        );

    /// <summary>Returns how many descriptors are kept free for the SST files of all stores in the process.</summary>
    internal static long ForSstFiles(long limit) => Math.Min(limit / 4, 1 << 18);

    /// <summary>Returns the lowest descriptor number at which a connection of this kind is refused.</summary>
    internal static long FirstRefused(ConnectionKind kind, long limit)
    {
        // These are for logs, snapshots, outgoing connections, and the libraries that .NET has yet to load.
        var forOtherFiles = Math.Min(limit / 8, 1024);
        var forEachLaterKind = Math.Min(limit / 32, 256);
        return limit - ForSstFiles(limit) - forOtherFiles - ((ConnectionKind.Node - kind) * forEachLaterKind);
    }

    /// <returns>The number of the n-th free descriptor; <see cref="long.MaxValue"/> if fewer are free.</returns>
    private static long NthFree(int n)
    {
        const int readOnly = 0;
        var descriptor = Open("/dev/null", readOnly);
        if (descriptor < 0)
            return Marshal.GetLastPInvokeError() is TooManyInProcess or TooManyInSystem ? long.MaxValue : 0;
        var found = n == 1 ? descriptor : NthFree(n - 1);
        _ = Close(descriptor);
        return found;
    }

    [LibraryImport("libc", EntryPoint = "getrlimit")]
    private static partial int GetLimit(int resource, out ResourceLimit limit);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "close")]
    private static partial int Close(int descriptor);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct ResourceLimit(ulong Current, ulong Maximum);
}
