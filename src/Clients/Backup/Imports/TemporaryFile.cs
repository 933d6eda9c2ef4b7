namespace TiKvActors.Backup.Imports;

internal static class TemporaryFile
{
    /// <summary>
    /// Creates a file without a buffer and without a name. It is gone when it is closed, even if the process is killed.
    /// </summary>
    public static FileStream Create(string folder)
    {
        var path = Path.Combine(folder, $"tikv-sort-{Guid.NewGuid():N}");
        var options = new FileStreamOptions
        {
            Mode = FileMode.CreateNew,
            Access = FileAccess.ReadWrite,
            Share = FileShare.Delete,
        };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        options.BufferSize = 0;
        var file = new FileStream(path, options);
        File.Delete(path);
        return file;
    }
}
