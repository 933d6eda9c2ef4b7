using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Storage.Sst;

/// <summary>
/// Stages rows as SST files. The keys of each column family must ascend. Not thread-safe; all methods block on disk
/// I/O, but the constructor doesn't.
/// </summary>
internal sealed class SstBuilder(Staging staging, StagingId folder) : IDisposable
{
    private readonly Dictionary<ColumnFamily, ISstWriter> _writers = [];
    private readonly List<SstFile> _files = [];
    private long _rows;
    private long _rowBytes;
    private bool _isComplete;

    public void Put(ColumnFamily family, ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> value)
    {
        var writer = _writers.GetValueOrDefault(family) ?? BeginFile(family);
        writer.Put(regionKey, value);
        _rows++;
        _rowBytes += regionKey.Length + value.Length;
        if (writer.IsFull)
            FinishFile(family);
    }

    /// <summary>Makes the files durable. There must be a row.</summary>
    public ImportedFiles Complete()
    {
        foreach (var family in _writers.Keys.ToList())
            FinishFile(family);
        foreach (var file in _files)
        {
            file.Size = staging.LengthOf(folder, file.Name);
            file.Hash = staging.HashOf(folder, file.Name, file.Size);
        }

        staging.Complete(folder, _files);
        _isComplete = true;
        return new ImportedFiles
        {
            Term = folder.Term,
            Number = folder.Number,
            FileBytes = _files.Sum(file => file.Size),
            Rows = _rows,
            RowBytes = _rowBytes,
        };
    }

    /// <summary>Deletes the directory unless it is complete.</summary>
    public void Dispose()
    {
        foreach (var writer in _writers.Values)
            writer.Dispose();
        _writers.Clear();
        if (!_isComplete)
            staging.Delete(folder);
    }

    private ISstWriter BeginFile(ColumnFamily family)
    {
        if (_files.Count == 0)
            staging.CreateEmpty(folder);
        var file = new SstFile { Name = $"{_files.Count}.sst", Cf = ColumnFamilies.NameOf(family) };
        var writer = staging.Disk.CreateTable(folder, file.Name, family);
        _files.Add(file);
        _writers.Add(family, writer);
        return writer;
    }

    private void FinishFile(ColumnFamily family)
    {
        using var writer = _writers[family];
        _writers.Remove(family);
        writer.Finish();
    }
}
