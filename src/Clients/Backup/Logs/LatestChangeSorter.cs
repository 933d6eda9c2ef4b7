using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Finds each key's last change within a time range, from rows in any order. Sorts on the disk. Not thread-safe.
/// </summary>
/// <param name="after">Changes up to this timestamp are ignored, as are those after <paramref name="upTo"/>.</param>
internal sealed class LatestChangeSorter(ulong after, ulong upTo, string folder) : IDisposable
{
    private readonly RowSorter _sorter = new(folder);
    private readonly HashSet<(ByteString Start, ByteString End, ulong Ts)> _rangeDeletions = [];
    private bool _hasRows;

    /// <summary>Adds the rows of a log's data file.</summary>
    public void Add(ReadOnlySpan<byte> rows)
    {
        Span<byte> newestFirst = stackalloc byte[sizeof(ulong)];
        foreach (var packed in PackedRow.All(rows))
        {
            var row = new BackupLogRow(packed);
            if (row.CommitTs <= after || row.CommitTs > upTo)
                continue;
            if (row.Kind == BackupLogRow.DeleteRange)
            {
                _rangeDeletions.Add((ByteString.CopyFrom(row.Key), ByteString.CopyFrom(row.Value), row.CommitTs));
                continue;
            }

            BinaryPrimitives.WriteUInt64BigEndian(newestFirst, ~row.CommitTs);
            _sorter.Add([.. Memcomparable.Encode(row.Key), .. newestFirst], packed.Value, packed.ValidUntil);
            _hasRows = true;
            if (_sorter.IsRunFull)
                _sorter.EndRun();
        }
    }

    /// <summary>Returns the deleted ranges that touch a range. Thread-safe once all rows are added.</summary>
    public List<(ByteString Start, ByteString End, ulong Ts)> RangeDeletionsIn(RowRange range) =>
        [.. _rangeDeletions.Where(deleted => KeyRanges.Overlaps(deleted.Start, deleted.End, range.Start, range.End))];

    /// <summary>
    /// Returns the last put or delete of each key in the order of the keys, as the parts of a
    /// <see cref="BackupLogRow"/>.
    /// </summary>
    public IEnumerable<(byte[] Key, byte[] Value, long CommitTs)> Sorted()
    {
        if (_hasRows)
            _sorter.EndRun();
        byte[] last = [];
        foreach (var sorted in _sorter.Merge())
        {
            var row = new PackedRow(sorted.Span);
            if (row.Key[..^sizeof(ulong)].SequenceEqual(last))
                continue;
            last = row.Key[..^sizeof(ulong)].ToArray();
            yield return (Memcomparable.Decode(last), row.Value.ToArray(), row.ValidUntil);
        }
    }

    public void Dispose() => _sorter.Dispose();
}
