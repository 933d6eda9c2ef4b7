using System.Buffers;
using TiKvActors.Client;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Format;

/// <summary>
/// A change in a data file of a log. It is a packed row with a request key, and with the commit timestamp in the place
/// of the expiry. Its value begins with a letter for the kind of change.
/// </summary>
internal readonly ref struct BackupLogRow(PackedRow row)
{
    public const byte Put = (byte)'P',
        Delete = (byte)'D',
        DeleteRange = (byte)'R';

    public ReadOnlySpan<byte> Key { get; } = row.Key;

    public ulong CommitTs { get; } = (ulong)row.ValidUntil;

    public byte Kind { get; } = row.Value[0];

    /// <summary>The value of a put, or the end of a deleted range.</summary>
    public ReadOnlySpan<byte> Value { get; } = row.Value[1..];

    public static void Write(ArrayBufferWriter<byte> rows, KeyChange change)
    {
        var kind = change.Kind switch
        {
            ChangeKind.Put => Put,
            ChangeKind.Delete => Delete,
            _ => DeleteRange,
        };
        PackedRow.Write(
            rows,
            change.Key.Span,
            [kind, .. change.Value.Span, .. change.EndKey.Span],
            (long)change.CommitTimestamp
        );
    }
}
