using System.Buffers;
using RocksDbSharp;
using TiKvActors.Protocol.Common;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Storage.Data;

/// <summary>The directory staging/ on a real disk, with RocksDB's SST files.</summary>
internal sealed class StagingDisk(string root, DataEngine engine, EngineSettings settings) : IStagingDisk
{
    public IReadOnlyList<StagingId> ListFolders() =>
        Directory.Exists(root)
            ?
            [
                .. Directory
                    .GetDirectories(root)
                    .Select(path => StagingId.Parse(Path.GetFileName(path)))
                    .OfType<StagingId>(),
            ]
            : [];

    public void CreateFolder(StagingId folder)
    {
        DurableFile.CreatePrivateDirectory(root);
        Directory.CreateDirectory(PathOf(folder));
    }

    public void DeleteFolder(StagingId folder)
    {
        try
        {
            if (Directory.Exists(PathOf(folder)))
                Directory.Delete(PathOf(folder), recursive: true);
        }
        catch (DirectoryNotFoundException)
        {
            // The directory of a removed peer may also be deleted by the job that was filling it.
        }
    }

    public long? LengthOf(StagingId folder, string name)
    {
        if (!File.Exists(PathOf(folder, name)))
            return null;
        // On Windows, only an open file tells how far it has grown.
        using var file = Open(folder, name, FileMode.Open, FileAccess.Read);
        return file.Length;
    }

    public void Read(StagingId folder, string name, long offset, Span<byte> buffer)
    {
        using var file = Open(folder, name, FileMode.Open, FileAccess.Read);
        file.Position = offset;
        file.ReadExactly(buffer);
    }

    public void Append(StagingId folder, string name, ReadOnlySpan<byte> bytes, bool sync)
    {
        using var file = Open(folder, name, FileMode.Append, FileAccess.Write);
        file.Write(bytes);
        if (sync)
            DurableFile.Sync(file);
    }

    public void SyncFolder(StagingId folder)
    {
        DurableFile.SyncDirectory(PathOf(folder));
        DurableFile.SyncDirectory(root);
    }

    public ISstWriter CreateTable(StagingId folder, string name, ColumnFamily family)
    {
        // PD moves regions away from a full store. Their snapshots must not use up its reserve.
        var fullBytes = Math.Min(settings.SstFileBytes, DiskSpace.FreeBytes(root) / 64);
        var writer = EngineOptions.NewSstWriter(family);
        try
        {
            using var path = new NativePaths(PathOf(folder, name));
            Native.Instance.rocksdb_sstfilewriter_open(writer.Handle, path.Pointers[0]);
            return new SstWriter(writer, family, fullBytes);
        }
        catch
        {
            writer.Dispose();
            throw;
        }
    }

    public void Ingest(
        StagingId folder,
        IEnumerable<string> names,
        ColumnFamily family,
        Protocol.Metapb.Region region
    ) => engine.Ingest(family, region, [.. names.Select(name => PathOf(folder, name))]);

    private string PathOf(StagingId folder, string name = "") => Path.Combine(root, folder.ToString(), name);

    private FileStream Open(StagingId folder, string name, FileMode mode, FileAccess access) =>
        new(PathOf(folder, name), mode, access, FileShare.ReadWrite | FileShare.Delete, bufferSize: 0);

    private sealed unsafe class SstWriter(SstFileWriter writer, ColumnFamily family, long fullBytes) : ISstWriter
    {
        private readonly ArrayBufferWriter<byte> _key = new();

        public bool IsFull
        {
            get
            {
                long bytes = 0;
                Native.Instance.rocksdb_sstfilewriter_file_size(writer.Handle, (nint)(&bytes));
                return bytes >= fullBytes;
            }
        }

        public void Put(ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> value)
        {
            _key.ResetWrittenCount();
            _key.Write(Keys.DataPrefix(family));
            _key.Write(regionKey);
            fixed (byte* keyBytes = _key.WrittenSpan)
            fixed (byte* valueBytes = value)
                Native.Instance.rocksdb_sstfilewriter_put(
                    writer.Handle,
                    keyBytes,
                    (nuint)_key.WrittenCount,
                    valueBytes,
                    (nuint)value.Length
                );
        }

        public void Finish() => writer.Finish();

        public void Dispose()
        {
            writer.Dispose();
            GC.SuppressFinalize(this);
        }

        /// <summary>Closes the file of an upload whose worker has stopped with its store.</summary>
        ~SstWriter() => writer.Dispose();
    }
}
