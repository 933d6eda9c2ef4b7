using System.Globalization;

namespace TiKvActors.Storage.Resources;

/// <summary>The free space on the disk that holds a directory.</summary>
internal static class DiskSpace
{
    /// <summary>Returns the free bytes of the disk.</summary>
    /// <param name="directory">The directory need not exist yet.</param>
    /// <exception cref="IOException">The disk doesn't respond.</exception>
    public static long FreeBytes(string directory) => DriveOf(directory).AvailableFreeSpace;

    /// <summary>
    /// Returns the used and the free bytes of the disk. Like df, it omits what the file system has reserved for others,
    /// so that a disk with much of that doesn't look full.
    /// </summary>
    /// <inheritdoc cref="FreeBytes"/>
    public static long TotalBytes(string directory)
    {
        var drive = DriveOf(directory);
        var reserved = Math.Max(0, drive.TotalFreeSpace - drive.AvailableFreeSpace);
        // Each value comes from a separate system call. Rounding hides writes in between.
        return drive.TotalSize - (reserved >> 26 << 26);
    }

    private static DriveInfo DriveOf(string directory)
    {
        var existing = Path.GetFullPath(directory);
        while (!Directory.Exists(existing) && Path.GetDirectoryName(existing) is { } parent)
            existing = parent;
        return new DriveInfo(existing);
    }

    /// <summary>Returns the error for a store that is not opened because its disk is full.</summary>
    public static StorageException Exhausted(string directory, long freeBytes, Exception? cause = null)
    {
        var message = string.Create(
            CultureInfo.InvariantCulture,
            $"the disk of {directory}{MountOf(directory)} is full: {freeBytes} bytes free, too few to open a store. "
                + $"Free some space, then start again"
        );
        return new StorageException(message, cause);
    }

    /// <returns>The mount point in parentheses; empty if unknown.</returns>
    private static string MountOf(string directory)
    {
        try
        {
            var path =
                WithoutLinks(Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory)))
                + Path.DirectorySeparatorChar;
            var mount = DriveInfo
                .GetDrives()
                .Select(drive => drive.Name)
                .Where(name =>
                    path.StartsWith(
                        name.TrimEnd(Path.DirectorySeparatorChar) + Path.DirectorySeparatorChar,
                        StringComparison.Ordinal
                    )
                )
                .MaxBy(name => name.Length);
            return mount is null ? "" : $" ({mount})";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return "";
        }
    }

    private static string WithoutLinks(string path)
    {
        if (Path.GetDirectoryName(path) is not { } parent)
            return path;
        var here = Path.Combine(WithoutLinks(parent), Path.GetFileName(path));
        return Directory.Exists(here)
            ? Directory.ResolveLinkTarget(here, returnFinalTarget: true)?.FullName ?? here
            : here;
    }
}
