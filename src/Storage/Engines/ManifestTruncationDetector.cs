using System.Globalization;
using System.Text;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Detects that an engine's MANIFEST was truncated. RocksDB mistakes that for a write that a power failure has
/// interrupted, and opens without the SST files of the lost records. If these belong to other column families, the
/// <see cref="SyncWatermark"/> is still right. So a file beside the engine's directory records how much of the MANIFEST
/// is durable. Blocks on disk I/O.
/// </summary>
internal static class ManifestTruncationDetector
{
    /// <summary>
    /// Records the current length of an open engine's MANIFEST; durable on return. Not for concurrent calls.
    /// </summary>
    /// <param name="path">The engine's directory.</param>
    /// <exception cref="IOException"/>
    public static void Raise(string path)
    {
        var name = CurrentName(path);
        using var manifest = new FileStream(
            Path.Combine(path, name),
            FileMode.Open,
            FileAccess.Read,
            FileShare.ReadWrite | FileShare.Delete
        );
        var length = manifest.Length;
        if (DurableLength(path, name) == length)
            return;
        // RocksDB may not have synced its last record yet.
        DurableFile.Sync(manifest);
        DurableFile.Write(
            FileOf(path),
            Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{name} {length}\n"))
        );
    }

    /// <summary>Checks a closed engine without changing it.</summary>
    /// <exception cref="CorruptionException">The MANIFEST is shorter than it was.</exception>
    public static void Check(string path)
    {
        if (!File.Exists(Path.Combine(path, "CURRENT")))
            return;
        var manifest = new FileInfo(Path.Combine(path, CurrentName(path)));
        var durable = DurableLength(path, manifest.Name);
        if (manifest.Length < durable)
        {
            throw new CorruptionException(
                path,
                $"durable writes are missing ({manifest.Name} had {durable} bytes, "
                    + $"but was truncated to {manifest.Length}). "
                    + CorruptionException.RemedyForMissingFiles
            );
        }
    }

    private static string FileOf(string path) => path + ".manifest";

    private static string CurrentName(string path) => File.ReadAllText(Path.Combine(path, "CURRENT")).TrimEnd('\n');

    /// <returns>
    /// 0 if nothing is recorded for this MANIFEST. RocksDB begins a new one each time that it is opened.
    /// </returns>
    private static long DurableLength(string path, string name) =>
        File.Exists(FileOf(path))
        && File.ReadAllText(FileOf(path)).Split(' ') is [var marked, var text]
        && marked == name
        && long.TryParse(text, CultureInfo.InvariantCulture, out var length)
            ? length
            : 0;
}
