using System.Buffers;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Splits;

/// <summary>
/// Finds the keys that divide a region into parts below the split size, by reading all its rows once. It prefers the
/// boundaries of the keys to equal parts, so a table stays whole until it alone is nearly too large. All versions of a
/// transactional key stay in one part. Compare TiKV's components/raftstore/src/coprocessor/split_check/size.rs.
/// </summary>
internal static class SplitKeySearch
{
    /// <summary>One search reads at most this many times the split size.</summary>
    private const int MaxSizesRead = 8;

    /// <summary>A part gets at least this fraction of the split size. That is too much for it to merge again.</summary>
    private const int SmallestPart = 8;

    /// <summary>The number of intervals in the split size, of each of which the search keeps the best key.</summary>
    private const int CandidatesPerSize = 64;

    /// <param name="Weight">The weight of the rows before the key.</param>
    private readonly record struct Candidate(SplitKey Split, long Weight);

    /// <param name="isTransactional">Returns whether the key of a row is transactional. Otherwise it is raw.</param>
    public static SplitCheckResult Run(
        IDataSnapshot snapshot,
        Region region,
        RegionLimits limits,
        Func<ReadOnlySpan<byte>, bool> isTransactional,
        CancellationToken cancellationToken = default
    )
    {
        // A row weighs at least as much as rows do if both limits are reached together. So one number is enough to
        // compare parts.
        var minRowWeight = (limits.Bytes + limits.Rows - 1) / limits.Rows;
        var interval = Math.Max(1, limits.Bytes / CandidatesPerSize);
        var candidates = new List<Candidate>();
        var previous = new ArrayBufferWriter<byte>();
        var size = new RangeSize();
        var weight = 0L;
        using var rows = new RowsInOrder(snapshot, region);
        while (weight / MaxSizesRead < limits.Bytes && rows.MoveNext())
        {
            cancellationToken.ThrowIfCancellationRequested();
            var key = isTransactional(rows.Key) ? rows.KeyWithoutTimestamp : rows.Key;
            if (!key.SequenceEqual(previous.WrittenSpan))
            {
                if (weight > 0)
                    Consider(previous.WrittenSpan, key);
                previous.ResetWrittenCount();
                previous.Write(key);
            }

            var bytes = rows.Key.Length + rows.ValueBytes;
            size += new RangeSize(bytes, 1);
            weight += Math.Max(bytes, minRowWeight);
        }

        var isTooLarge = limits.AreReachedBy(size.Bytes, size.Rows);
        return new SplitCheckResult(
            region.RegionEpoch.Version,
            size,
            IsExact: true,
            isTooLarge ? Divide(candidates, 0, weight, limits.Bytes) : []
        );

        void Consider(ReadOnlySpan<byte> lower, ReadOnlySpan<byte> upper)
        {
            if (candidates.Count == 0 || candidates[^1].Weight / interval != weight / interval)
                candidates.Add(new Candidate(SplitKey.Between(lower, upper), weight));
            else if (lower.CommonPrefixLength(upper) < candidates[^1].Split.SharedBytes)
                candidates[^1] = new Candidate(SplitKey.Between(lower, upper), weight);
        }
    }

    /// <summary>Returns the keys that divide the rows between two weights into parts below a limit.</summary>
    private static List<ByteString> Divide(List<Candidate> candidates, long start, long end, long limit)
    {
        if (end - start < limit)
            return [];
        var inside = candidates.FindAll(candidate => start < candidate.Weight && candidate.Weight < end);
        if (inside.Count == 0)
            return [];
        var fitting = inside.FindAll(candidate => SmallerPart(candidate) >= limit / SmallestPart);
        // None fits if a single key has nearly all the data.
        var best =
            fitting.Count == 0
                ? inside.MaxBy(SmallerPart)
                : fitting.MinBy(candidate => (candidate.Split.SharedBytes, -SmallerPart(candidate)));
        return
        [
            .. Divide(inside, start, best.Weight, limit),
            best.Split.Key,
            .. Divide(inside, best.Weight, end, limit),
        ];

        long SmallerPart(Candidate candidate) => Math.Min(candidate.Weight - start, end - candidate.Weight);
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
