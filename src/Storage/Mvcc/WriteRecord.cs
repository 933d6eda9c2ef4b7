using Google.Protobuf;

namespace TiKvActors.Storage.Mvcc;

/// <summary>The type byte of a write record.</summary>
internal enum WriteKind : byte
{
    Put = (byte)'P',
    Delete = (byte)'D',

    /// <summary>The transaction locked the key without changing its value.</summary>
    Lock = (byte)'L',
    Rollback = (byte)'R',
}

/// <summary>
/// The record of a committed or rolled back transaction in the write CF. It has TiKV's format: kind and start
/// timestamp, then tagged fields in a fixed order. Decoding stops at an unknown tag. The commit timestamp is in the
/// key. Compare TiKV's components/txn_types/src/write.rs.
/// </summary>
internal sealed record WriteRecord
{
    public const int MaxShortValueBytes = 255;

    // Enough for all fields, which take at most 308 bytes.
    private const int MaxBytes = 320;

    private static readonly ByteString Protection = ByteString.CopyFromUtf8("p");

    public required WriteKind Kind { get; init; }

    public required ulong StartTs { get; init; }

    /// <summary>
    /// The value of a put, or null if the value is in the default CF. In a rollback: see <see cref="IsProtected"/>.
    /// </summary>
    public ByteString? ShortValue { get; init; }

    /// <summary>
    /// True if this record also represents a rollback: that of the transaction whose start timestamp equals this
    /// record's commit timestamp.
    /// </summary>
    public bool HasOverlappedRollback { get; init; }

    /// <summary>
    /// Set when the record was rewritten to add an overlapped rollback; null otherwise. Contains the commit timestamp
    /// of the next newer record at that time, or 0 if none. If GC has removed that newer record since, this one may be
    /// a version that GC had removed too and that the rewrite brought back.
    /// </summary>
    public ulong? GcFence { get; init; }

    public LastChange LastChange { get; init; }

    public ulong TxnSource { get; init; }

    /// <summary>
    /// True for a rollback record that must not be collapsed, because its transaction could otherwise still be
    /// committed.
    /// </summary>
    public bool IsProtected => Kind == WriteKind.Rollback && ShortValue is { Length: > 0 };

    public bool ChangesData => Kind is WriteKind.Put or WriteKind.Delete;

    public static WriteRecord Rollback(ulong startTs, bool isProtected) =>
        new()
        {
            Kind = WriteKind.Rollback,
            StartTs = startTs,
            ShortValue = isProtected ? Protection : null,
        };

    /// <summary>
    /// Returns false if readers at the timestamp must ignore this record although it is the newest that they find. GC
    /// has then removed a newer record (see <see cref="GcFence"/>) together with all older ones, so these readers see
    /// no value.
    /// </summary>
    public bool IsNewestFor(ulong timestamp) => IsNewestFor(GcFence, timestamp);

    internal static bool IsNewestFor(ulong? gcFence, ulong timestamp) => gcFence is null or 0 || gcFence > timestamp;

    public byte[] Encode()
    {
        var to = new RecordWriter(stackalloc byte[MaxBytes]);
        to.WriteByte((byte)Kind);
        to.WriteVarint(StartTs);
        if (ShortValue is not null)
        {
            to.WriteByte((byte)'v');
            to.WriteShort(ShortValue);
        }
        if (HasOverlappedRollback)
            to.WriteByte((byte)'R');
        if (GcFence is { } fence)
        {
            to.WriteByte((byte)'F');
            to.WriteUInt64(fence);
        }
        if (LastChange.IsKnown)
        {
            to.WriteByte((byte)'l');
            to.WriteUInt64(LastChange.CommitTs);
            to.WriteVarint(LastChange.Versions);
        }
        if (TxnSource != 0)
        {
            to.WriteByte((byte)'S');
            to.WriteVarint(TxnSource);
        }
        return to.ToArray();
    }

    /// <exception cref="CorruptionException">The bytes are not a write record.</exception>
    public static WriteRecord Decode(ReadOnlySpan<byte> versionedKey, ReadOnlySpan<byte> stored) =>
        new WriteRef(versionedKey, stored).ToRecord();
}
