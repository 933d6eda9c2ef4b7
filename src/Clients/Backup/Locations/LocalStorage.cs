using System.Runtime.InteropServices;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Backup.Locations;

/// <summary>A location in the file system. New directories are readable only by their owner.</summary>
internal sealed partial class LocalStorage(string root) : IBackupStorage
{
    public bool IsObjectStore => false;

    public string Describe(string path) => Path.Combine(root, path.Replace('/', Path.DirectorySeparatorChar));

    public Task<bool> WriteAsync(
        string path,
        ReadOnlyMemory<byte> bytes,
        bool overwrite,
        CancellationToken cancellation
    ) => RunAsync("write", path, file => Write(file, bytes.Span, overwrite), cancellation);

    public Task<byte[]?> ReadAsync(string path, CancellationToken cancellation) =>
        RunAsync<byte[]?>("read", path, file => OrIfAbsent(() => File.ReadAllBytes(file), null), cancellation);

    public Task<IReadOnlyList<string>> ListFoldersAsync(CancellationToken cancellation) =>
        RunAsync<IReadOnlyList<string>>(
            "list",
            "",
            folder => OrIfAbsent(() => new DirectoryInfo(folder).GetDirectories(), []).Select(d => d.Name).ToList(),
            cancellation
        );

    public Task<IReadOnlyDictionary<string, long>> ListFilesAsync(string folder, CancellationToken cancellation) =>
        RunAsync<IReadOnlyDictionary<string, long>>(
            "list",
            folder,
            full =>
                OrIfAbsent(() => new DirectoryInfo(full).GetFiles(), [])
                    .Where(f => f.Exists)
                    .ToDictionary(f => f.Name, f => f.Length),
            cancellation
        );

    public Task DeleteAsync(string path, CancellationToken cancellation) =>
        RunAsync("delete", path, file => OrIfAbsent(() => Delete(file), false), cancellation);

    public void Dispose() { }

    private static bool Write(string file, ReadOnlySpan<byte> bytes, bool overwrite)
    {
        var folder = Path.GetDirectoryName(file)!;
        var temporary = $"{file}.{Guid.NewGuid():N}.tmp";
        if (!Directory.Exists(folder))
            DurableFile.CreateDirectory(folder);
        try
        {
            using (
                var stream = new FileStream(
                    temporary,
                    FileMode.CreateNew,
                    FileAccess.Write,
                    FileShare.None,
                    bufferSize: 0
                )
            )
            {
                stream.Write(bytes);
                DurableFile.Sync(stream);
            }

            // On Unix, File.Move looks for the file and then renames, so two writers can both succeed. Not all file
            // systems have links.
            if (overwrite || OperatingSystem.IsWindows() || Link(temporary, file) != 0)
                File.Move(temporary, file, overwrite);
        }
        catch (IOException) when (!overwrite && File.Exists(file))
        {
            return false;
        }
        finally
        {
            File.Delete(temporary);
        }

        DurableFile.SyncDirectory(folder);
        return true;
    }

    [LibraryImport("libc", EntryPoint = "link", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Link(string existing, string created);

    private static bool Delete(string file)
    {
        var folder = Path.GetDirectoryName(file)!;
        File.Delete(file);
        if (!Directory.EnumerateFileSystemEntries(folder).Any())
            Directory.Delete(folder);
        return true;
    }

    private static T OrIfAbsent<T>(Func<T> use, T absent)
    {
        try
        {
            return use();
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return absent;
        }
    }

    private async Task<T> RunAsync<T>(string verb, string path, Func<string, T> use, CancellationToken cancellation)
    {
        try
        {
            // These calls block, and must not take the threads that a node in the same process needs.
            return await Task.Factory.StartNew(
                () => use(Describe(path)),
                cancellation,
                TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
                TaskScheduler.Default
            );
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new BackupException($"cannot {verb} {Describe(path)}: {e.Message}", e);
        }
    }
}
