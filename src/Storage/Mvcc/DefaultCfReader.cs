using Google.Protobuf;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// Reads the values of a scan that are too long for their write records. They are in the default CF, in the order of
/// the scan, so a cursor usually finds each with one step. Not thread-safe. Dispose it before its snapshot.
/// </summary>
internal sealed class DefaultCfReader(IDataSnapshot snapshot, byte[] start, byte[] end, bool isReverse, bool fillCache)
    : IDisposable
{
    private IRangeCursor? _cursor;
    private bool _mustSeek = true;

    /// <summary>Records that the scan has skipped keys. A step would have to pass all that was deleted there.</summary>
    public void NoteGap() => _mustSeek = true;

    /// <exception cref="CorruptionException">The value is missing.</exception>
    public ByteString Read(ReadOnlySpan<byte> key, ulong startTs)
    {
        _cursor ??= snapshot.OpenCursor(ColumnFamily.Default, start, end, fillCache);
        var wanted = MvccKeys.Versioned(key, startTs);
        if (!_mustSeek)
            StepTowards(_cursor, wanted);
        if (_mustSeek || !IsAt(_cursor, wanted))
            _cursor.Seek(wanted);
        _mustSeek = false;
        return IsAt(_cursor, wanted) ? ByteString.CopyFrom(_cursor.Value) : throw MvccReader.MissingValue(wanted);
    }

    public void Dispose() => _cursor?.Dispose();

    private void StepTowards(IRangeCursor cursor, ReadOnlySpan<byte> wanted)
    {
        for (var steps = 0; steps < VersionSeeker.MaxSteps && cursor.Valid && !IsAt(cursor, wanted); steps++)
        {
            if (isReverse)
                cursor.Prev();
            else
                cursor.Next();
        }
    }

    private static bool IsAt(IRangeCursor cursor, ReadOnlySpan<byte> key) =>
        cursor.Valid && cursor.Key.SequenceEqual(key);
}
