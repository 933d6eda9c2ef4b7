using Google.Protobuf;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Splits;

/// <summary>
/// Finds the keys that divide a region into parts of about half the split size, by reading all its rows once. All
/// versions of a transactional key stay in one part. Compare TiKV's
/// components/raftstore/src/coprocessor/split_check/size.rs.
/// </summary>
internal static class SplitKeySearch
{
    private const int MaxParts = 16;

    private const int CandidatesPerPart = 16;

    /// <param name="isTransactional">Returns whether the key of a row is transactional. Otherwise it is raw.</param>
    public static SplitCheckResult Run(
        IDataSnapshot snapshot,
        Region region,
        SplitSettings settings,
        Func<ReadOnlySpan<byte>, bool> isTransactional
    )
    {
        // A row counts as at least the size that rows have if both limits are reached together. So one number is enough
        // to find equal parts.
        var minRowBytes = Math.Max(1, settings.Bytes / settings.Rows);
        var partWeight = Math.Max(1, settings.Bytes / 2);
        var candidates = new List<(ByteString Key, long Weight)>();
        var size = new RangeSize();
        var weight = 0L;
        var nextAt = 0L;
        ByteString? passing = null;
        using var rows = new RowsInOrder(snapshot, region);
        while (rows.MoveNext() && weight < MaxParts * partWeight)
        {
            if (weight >= nextAt)
            {
                var key = isTransactional(rows.Key) ? rows.KeyWithoutTimestamp : rows.Key;
                if (passing is null)
                {
                    passing = ByteString.CopyFrom(key);
                }
                else if (!passing.Span.SequenceEqual(key))
                {
                    candidates.Add((ByteString.CopyFrom(key), weight));
                    passing = null;
                    nextAt = weight + (partWeight / CandidatesPerPart);
                }
            }

            var bytes = rows.Key.Length + rows.ValueBytes;
            size += new RangeSize(bytes, 1);
            weight += Math.Max(bytes, minRowBytes);
        }

        var isTooLarge = size.Bytes >= settings.Bytes || size.Rows >= settings.Rows;
        return new SplitCheckResult(
            region.RegionEpoch.Version,
            size,
            IsExact: true,
            isTooLarge ? Choose(candidates, weight, partWeight) : []
        );
    }

    private static List<ByteString> Choose(List<(ByteString Key, long Weight)> candidates, long weight, long partWeight)
    {
        var parts = Math.Max(2, (int)Math.Round((double)weight / partWeight));
        var keys = new List<ByteString>();
        var next = 0;
        for (var part = 1; part < parts && next < candidates.Count; part++)
        {
            var wanted = weight / parts * part;
            while (
                next + 1 < candidates.Count
                && Math.Abs(candidates[next + 1].Weight - wanted) <= Math.Abs(candidates[next].Weight - wanted)
            )
                next++;
            keys.Add(candidates[next++].Key);
        }

        return keys;
    }

    /// <summary>The rows of all column families, in key order.</summary>
    private sealed class RowsInOrder : IDisposable
    {
        private readonly List<(ColumnFamily Family, IRangeCursor Rows)> _cursors = [];
        private int _current = -1;

        public RowsInOrder(IDataSnapshot snapshot, Region region)
        {
            foreach (var family in ColumnFamilies.OfData)
            {
                var cursor = snapshot.OpenCursor(family, region.StartKey.Span, region.EndKey.Span, fillCache: false);
                _cursors.Add((family, cursor));
                cursor.SeekToFirst();
            }

            try
            {
                for (var i = _cursors.Count - 1; i >= 0; i--)
                    RemoveIfAtEnd(i);
            }
            catch
            {
                // A read has failed. Open cursors would keep the engine from closing.
                Dispose();
                throw;
            }
        }

        public ReadOnlySpan<byte> Key => _cursors[_current].Rows.Key;

        /// <summary>The key that all versions of a transactional key have in common.</summary>
        public ReadOnlySpan<byte> KeyWithoutTimestamp =>
            _cursors[_current].Family == ColumnFamily.Lock ? Key : MvccKeys.RegionKeyOf(Key);

        public int ValueBytes => _cursors[_current].Rows.Value.Length;

        public bool MoveNext()
        {
            if (_current >= 0)
            {
                _cursors[_current].Rows.Next();
                RemoveIfAtEnd(_current);
            }

            _current = _cursors.Count - 1;
            for (var i = _current - 1; i >= 0; i--)
            {
                if (_cursors[i].Rows.Key.SequenceCompareTo(_cursors[_current].Rows.Key) < 0)
                    _current = i;
            }

            return _current >= 0;
        }

        public void Dispose()
        {
            foreach (var (_, rows) in _cursors)
                rows.Dispose();
        }

        private void RemoveIfAtEnd(int index)
        {
            if (_cursors[index].Rows.Valid)
                return;
            _cursors[index].Rows.Dispose();
            _cursors.RemoveAt(index);
        }
    }
}
