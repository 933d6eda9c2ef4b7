using System.Buffers.Binary;
using TiKvActors.Backup.Imports;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Host.Transfer;

/// <summary>A row that a later one with the same key replaces.</summary>
internal readonly record struct Duplicate(byte[] Key, long Line, long WinningLine);

/// <param name="Keys">The number of distinct keys that were imported.</param>
/// <param name="Duplicates">The number of rows that later ones replace.</param>
/// <param name="Examples">Some of those rows.</param>
internal sealed record ImportSummary(long Keys, long Duplicates, IReadOnlyList<Duplicate> Examples);

/// <summary>Finds the keys that a file repeats. Sorts them on the disk, because they may not fit in memory.</summary>
internal sealed class DuplicateFinder(string folder, int runBytes = RowSorter.DefaultRunBytes) : IDisposable
{
    public const int MaxExamples = 10;

    private RowSorter? _sorter;
    private long _firstImportedLine = long.MaxValue;

    /// <exception cref="CommandException">The temporary file can't be written.</exception>
    public void Add(ReadOnlySpan<byte> key, long line, bool isImported)
    {
        if (isImported)
            _firstImportedLine = Math.Min(_firstImportedLine, line);
        Span<byte> lastLineFirst = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(lastLineFirst, ~line);
        _sorter ??= Sorting(() => new RowSorter(folder, runBytes));
        _sorter.Add([.. Memcomparable.Encode(key), .. lastLineFirst], [], validUntil: 0);
        if (_sorter.IsRunFull)
            Sorting(_sorter.EndRun);
    }

    /// <inheritdoc cref="Add"/>
    public ImportSummary Summarize(CancellationToken cancellation)
    {
        if (_sorter is null)
            return new ImportSummary(0, 0, []);
        Sorting(_sorter.EndRun);
        var keys = 0L;
        var duplicates = 0L;
        var examples = new List<Duplicate>();
        (byte[] Key, long Line) winner = ([], 0);
        foreach (var row in _sorter.Merge())
        {
            cancellation.ThrowIfCancellationRequested();
            var entry = new PackedRow(row.Span).Key;
            var key = entry[..^sizeof(long)];
            var line = ~BinaryPrimitives.ReadInt64BigEndian(entry[^sizeof(long)..]);
            if (key.SequenceEqual(winner.Key))
            {
                duplicates++;
                if (examples.Count < MaxExamples)
                    examples.Add(new Duplicate(Memcomparable.Decode(winner.Key), line, winner.Line));
                continue;
            }

            winner = (key.ToArray(), line);
            if (line >= _firstImportedLine)
                keys++;
        }

        return new ImportSummary(keys, duplicates, examples);
    }

    public void Dispose() => _sorter?.Dispose();

    private T Sorting<T>(Func<T> step)
    {
        try
        {
            return step();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"cannot look for duplicate keys in {folder} ({e.Message}): choose another --temp-dir"
            );
        }
    }
}
