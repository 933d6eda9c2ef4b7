using System.Buffers;
using System.Buffers.Binary;
using System.Runtime.InteropServices;
using Google.Protobuf;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Imports;

/// <summary>
/// An external merge sort: writes sorted runs to a temporary file, and merges them. Of rows with the same key, the last
/// one that was added wins. Not thread-safe; blocks on disk I/O.
/// </summary>
internal sealed class RowSorter(string folder, int runBytes = RowSorter.DefaultRunBytes) : IDisposable
{
    public const int DefaultRunBytes = 60 << 20;

    /// <summary>
    /// A run consists of blocks of about this size, each after its length. The merge keeps one block of each run.
    /// </summary>
    private const int BlockBytes = 32 << 10;

    private const int SamplesPerRun = 64;

    /// <summary>The memory that a row needs for being sorted, in addition to its bytes.</summary>
    private const int EntryBytes = 16;

    private readonly FileStream _file = TemporaryFile.Create(folder);
    private readonly List<(long Start, long End)> _runs = [];
    private readonly List<SizeSample> _samples = [];
    private readonly List<Entry> _entries = [];
    private readonly ArrayBufferWriter<byte> _rows = new();

    /// <summary>Makes the <see cref="Samples"/> finer than the size of a run does.</summary>
    public long MaxSampleBytes { get; init; } = long.MaxValue;

    /// <summary>The smallest and the greatest key in the runs; null before the first run.</summary>
    public (byte[] First, byte[] Last)? Bounds { get; private set; }

    /// <summary>Describes the rows in the runs. A key that is in several runs counts for each.</summary>
    public IReadOnlyList<SizeSample> Samples => _samples;

    /// <summary>True if it is time to call <see cref="EndRun"/>.</summary>
    public bool IsRunFull => _rows.WrittenCount + (_entries.Count * EntryBytes) >= runBytes;

    public void Add(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, long validUntil)
    {
        var start = _rows.WrittenCount;
        PackedRow.Write(_rows, key, value, validUntil);
        _entries.Add(new Entry(start, _rows.WrittenCount - value.Length - key.Length, key.Length));
    }

    /// <summary>Sorts and writes the rows that are in no run yet.</summary>
    /// <returns>The new <see cref="Bounds"/>.</returns>
    public (byte[] First, byte[] Last) EndRun()
    {
        if (_entries.Count == 0)
            return Bounds ?? throw new InvalidOperationException("no row was added");
        var rows = _rows.WrittenMemory;
        var entries = CollectionsMarshal.AsSpan(_entries);
        entries.Sort(
            (a, b) =>
            {
                var order = a.KeyIn(rows).SequenceCompareTo(b.KeyIn(rows));
                return order != 0 ? order : a.Row - b.Row;
            }
        );
        var start = _file.Position;
        var block = new ArrayBufferWriter<byte>();
        var firstSample = _samples.Count;
        var sampleBytes = Math.Min(runBytes / SamplesPerRun, MaxSampleBytes);
        for (var i = 0; i < entries.Length; i++)
        {
            var row = new PackedRow(rows.Span[entries[i].Row..]);
            var isLast = i + 1 == entries.Length;
            if (!isLast && row.Key.SequenceEqual(entries[i + 1].KeyIn(rows)))
                continue;
            if (_samples.Count == firstSample || _samples[^1].Bytes >= sampleBytes)
                _samples.Add(new SizeSample(ByteString.CopyFrom(row.Key), 0, 0));
            _samples[^1] = new SizeSample(
                _samples[^1].Key,
                _samples[^1].Keys + 1,
                _samples[^1].Bytes + row.Key.Length + row.Value.Length
            );
            block.Write(row.Bytes);
            if (isLast || block.WrittenCount >= BlockBytes)
                WriteBlock(block);
        }

        _runs.Add((start, _file.Position));
        var first = entries[0].KeyIn(rows).ToArray();
        var last = entries[^1].KeyIn(rows).ToArray();
        Bounds = Bounds is not { } known
            ? (first, last)
            : (
                known.First.SequenceCompareTo(first) < 0 ? known.First : first,
                known.Last.SequenceCompareTo(last) > 0 ? known.Last : last
            );
        _entries.Clear();
        _rows.ResetWrittenCount();
        return Bounds.Value;
    }

    /// <summary>Returns the rows of all runs in key order. Each is valid until the next one is requested.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Merge()
    {
        var runs = new PriorityQueue<Run, Run>(
            _runs.Select(r => new Run(_file, r.Start, r.End)).Where(r => r.MoveNext()).Select(r => (r, r))
        );
        while (runs.TryDequeue(out var newest, out _))
        {
            while (runs.TryPeek(out var older, out _) && older.Key.SequenceEqual(newest.Key))
                Advance(runs.Dequeue());
            yield return newest.Row;
            Advance(newest);
        }

        void Advance(Run run)
        {
            if (run.MoveNext())
                runs.Enqueue(run, run);
        }
    }

    public void Dispose() => _file.Dispose();

    private void WriteBlock(ArrayBufferWriter<byte> block)
    {
        Span<byte> length = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(length, block.WrittenCount);
        _file.Write(length);
        _file.Write(block.WrittenSpan);
        block.ResetWrittenCount();
    }

    /// <summary>The positions of a row and of its key.</summary>
    private readonly record struct Entry(int Row, int Key, int KeyLength)
    {
        public ReadOnlySpan<byte> KeyIn(ReadOnlyMemory<byte> rows) => rows.Span.Slice(Key, KeyLength);
    }

    /// <summary>Reads a run. Runs are ordered by their current keys, and then the later run first.</summary>
    private sealed class Run(FileStream file, long start, long end) : IComparable<Run>
    {
        private readonly byte[] _buffer = new byte[2 * BlockBytes];
        private long _position = start;
        private Memory<byte> _rest;
        private ReadOnlyMemory<byte> _key;

        public ReadOnlyMemory<byte> Row { get; private set; }

        public ReadOnlySpan<byte> Key => _key.Span;

        public bool MoveNext()
        {
            if (_rest.IsEmpty)
            {
                if (_position == end)
                    return false;
                file.Position = _position;
                file.ReadExactly(_buffer, 0, sizeof(int));
                var length = BinaryPrimitives.ReadInt32LittleEndian(_buffer);
                _rest = length <= _buffer.Length ? _buffer.AsMemory(0, length) : new byte[length];
                file.ReadExactly(_rest.Span);
                _position = file.Position;
            }

            var row = new PackedRow(_rest.Span);
            Row = _rest[..row.Bytes.Length];
            _key = Row[^(row.Key.Length + row.Value.Length)..^row.Value.Length];
            _rest = _rest[Row.Length..];
            return true;
        }

        public int CompareTo(Run? other)
        {
            var order = Key.SequenceCompareTo(other!.Key);
            return order != 0 ? order : other._position.CompareTo(_position);
        }
    }
}
