using Google.Protobuf;
using TiKvActors.Storage.Caching;

namespace TiKvActors.Storage.Mvcc;

/// <summary>Recognizes the rows from which the record cache can learn a key's new value.</summary>
internal static class VersionedRows
{
    /// <returns>Null for any other row. The cache then forgets the key.</returns>
    public static NewVersion? Recognize(ColumnFamily family, ByteString key, ByteString value)
    {
        if (key.Length <= MvccKeys.TimestampBytes)
            return null;
        if (family == ColumnFamily.Default && value.Length > WriteRecord.MaxShortValueBytes)
            return new NewVersion(key, MvccKeys.TimestampOf(key.Span), CommitTs: null, value.Memory);
        if (family != ColumnFamily.Write || value.Span is not [(byte)WriteKind.Put, ..])
            return null;
        try
        {
            var put = new WriteRef(key.Span, value.Span);
            // A GC fence hides the value from some readers.
            if (!put.IsNewestFor(ReadView.Latest))
                return null;
            var commit = new NewVersion(key, put.StartTs, MvccKeys.TimestampOf(key.Span), Value: null);
            if (put.IsValueInDefault)
                return commit;
            value.Span.Overlaps(put.ShortValue, out var offset);
            return commit with { Value = value.Memory.Slice(offset, put.ShortValue.Length) };
        }
        catch (CorruptionException)
        {
            // In API V1 the family may have raw values. If this is a damaged record, its readers report that.
            return null;
        }
    }
}
