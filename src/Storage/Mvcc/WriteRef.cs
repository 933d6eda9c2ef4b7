using Google.Protobuf;

namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// A <see cref="WriteRecord"/> that refers to the engine's memory instead of copying it, for readers that look at many
/// records.
/// </summary>
internal readonly ref struct WriteRef
{
    private const string File = "data (write)";

    private readonly ulong? _gcFence;
    private readonly bool _hasShortValue;
    private readonly bool _hasOverlappedRollback;
    private readonly ulong _txnSource;

    /// <exception cref="CorruptionException">The bytes are not a write record.</exception>
    public WriteRef(ReadOnlySpan<byte> versionedKey, ReadOnlySpan<byte> stored)
    {
        var from = new RecordParser(stored, File, versionedKey);
        Kind = (WriteKind)from.ReadByte();
        if (Kind is not (WriteKind.Put or WriteKind.Delete or WriteKind.Lock or WriteKind.Rollback))
            throw from.Damaged($"unknown write type 0x{(byte)Kind:x2}");
        StartTs = from.ReadVarint();
        while (!from.IsAtEnd)
        {
            switch ((char)from.ReadByte())
            {
                case 'v':
                    ShortValue = from.ReadShort();
                    _hasShortValue = true;
                    break;
                case 'R':
                    _hasOverlappedRollback = true;
                    break;
                case 'F':
                    _gcFence = from.ReadUInt64();
                    break;
                case 'l':
                    LastChange = new LastChange(from.ReadUInt64(), from.ReadVarint());
                    break;
                case 'S':
                    _txnSource = from.ReadVarint();
                    break;
                default:
                    // The tag comes from a newer version of the program, so the rest can't be read.
                    return;
            }
        }
    }

    public WriteKind Kind { get; }

    public ulong StartTs { get; }

    /// <summary>Empty if the record has no short value; see also <see cref="IsValueInDefault"/>.</summary>
    public ReadOnlySpan<byte> ShortValue { get; }

    public LastChange LastChange { get; }

    public bool IsValueInDefault => Kind == WriteKind.Put && !_hasShortValue;

    /// <inheritdoc cref="WriteRecord.IsNewestFor(ulong)"/>
    public bool IsNewestFor(ulong timestamp) => WriteRecord.IsNewestFor(_gcFence, timestamp);

    public WriteRecord ToRecord() =>
        new()
        {
            Kind = Kind,
            StartTs = StartTs,
            ShortValue = _hasShortValue ? ByteString.CopyFrom(ShortValue) : null,
            HasOverlappedRollback = _hasOverlappedRollback,
            GcFence = _gcFence,
            LastChange = LastChange,
            TxnSource = _txnSource,
        };
}
