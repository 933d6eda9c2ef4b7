using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Format;

/// <summary>A range of request keys of one kind. An empty end is the end of all keys.</summary>
/// <param name="Keyspace">The keyspace's name; null for keys that belong to none.</param>
/// <param name="Prefix">The prefix of the keyspace, which packed rows omit.</param>
/// <param name="ColumnFamily">
/// Empty, except for raw keys that clients of API mode v1 have put into another family.
/// </param>
internal sealed record RowRange(
    KeyKind Kind,
    string? Keyspace,
    ByteString Prefix,
    ByteString Start,
    ByteString End,
    string ColumnFamily = ""
)
{
    public static RowRange Of(KeySpace keys, string? keyspace, TikvBytes start = default, TikvBytes end = default) =>
        new(
            keys is RawKeySpace ? KeyKind.Raw : KeyKind.Transactional,
            keyspace,
            keys.ToRequestStart([]),
            keys.ToRequestStart(start.Span),
            keys.ToRequestEnd(end.Span)
        );

    public static RowRange Of(ImportRange range) =>
        new(range.Kind, null, ByteString.Empty, range.StartKey, range.EndKey);

    /// <summary>
    /// Checks the bounds that a caller has given. They become region boundaries, so they must leave room for a prefix.
    /// </summary>
    /// <exception cref="InvalidRequestException">The range is empty or inverted, or a bound is too long.</exception>
    public static void Check(TikvBytes start, TikvBytes end)
    {
        const int maxBoundBytes = RequestLimits.MaxKeyBytes - 4;
        if (Math.Max(start.Length, end.Length) > maxBoundBytes)
            throw new InvalidRequestException($"a bound of the range has more than {maxBoundBytes} bytes");
        if (!end.IsEmpty && start.Span.SequenceCompareTo(end.Span) >= 0)
            throw new InvalidRequestException(
                $"the range from {KeyText.Brief(start.Span)} up to {KeyText.Brief(end.Span)} has no keys"
            );
    }

    public bool IsOf(KeyKinds kinds) => kinds.HasFlag(Kind == KeyKind.Raw ? KeyKinds.Raw : KeyKinds.Transactional);

    /// <summary>
    /// Returns the range in each column family that clients can write. Only raw keys without a keyspace have several.
    /// </summary>
    public RowRange[] InAllFamilies() =>
        Kind == KeyKind.Raw && Prefix.IsEmpty
            ? [this, this with { ColumnFamily = "lock" }, this with { ColumnFamily = "write" }]
            : [this];

    /// <summary>Returns whether a user's choice of a keyspace, which may be <c>.none</c>, includes the range.</summary>
    public bool IsIn(string keyspace) =>
        keyspace == KeyspaceKeys.NoKeyspace ? !KeyspaceKeys.Contains(Start.Span) : keyspace == Keyspace;

    public bool Overlaps(RowRange other) => KeyRanges.Overlaps(Start, End, other.Start, other.End);

    /// <summary>Returns the parts that are in other ranges, which don't overlap each other, in key order.</summary>
    public IEnumerable<RowRange> Within(IEnumerable<RowRange> others) =>
        others
            .Where(Overlaps)
            .Select(other =>
                this with
                {
                    Start = KeyRanges.MaxStart(Start, other.Start),
                    End = KeyRanges.MinEnd(End, other.End),
                }
            )
            .OrderBy(part => part.Start, ByteStringComparer.Instance);

    /// <summary>Returns the parts that <see cref="Within"/> leaves.</summary>
    public IEnumerable<RowRange> Outside(IEnumerable<RowRange> others) =>
        new ManifestSection(
            this,
            [.. Within(others).Select(part => new SavedRange(part.Start, part.End, null))]
        ).Gaps();

    /// <summary>Returns what is left after a first part with this end; null if nothing is.</summary>
    public RowRange? After(ByteString end) =>
        RegionKeys.CompareEnds(end.Span, End.Span) >= 0 ? null : this with { Start = end };

    /// <summary>Returns other keys of the same kind and keyspace. They must have an end.</summary>
    public RowRange WithKeys(KeyRange keys) =>
        this with
        {
            Start = RequestKeyOf(keys.Start.Span),
            End = RequestKeyOf(keys.End.Span),
        };

    public ByteString RequestKeyOf(ReadOnlySpan<byte> key) =>
        UnsafeByteOperations.UnsafeWrap((byte[])[.. Prefix.Span, .. key]);

    /// <summary>Returns a key or bound without the prefix. The end of the keyspace becomes empty.</summary>
    public TikvBytes UserKeyOf(ByteString key) =>
        key.Span.StartsWith(Prefix.Span) ? key.Memory[Prefix.Length..] : default;

    public RowSpace ToSpace() =>
        new()
        {
            Kind = Kind,
            Prefix = Prefix,
            Cf = ColumnFamily,
        };

    public BackupSection ToSection(RowsChecksum sum) =>
        new(
            Keyspace,
            Kind == KeyKind.Raw ? KeyKinds.Raw : KeyKinds.Transactional,
            UserKeyOf(Start),
            UserKeyOf(End),
            sum.Keys,
            sum.Bytes,
            sum.Checksum
        );

    public override string ToString() =>
        (Kind == KeyKind.Raw ? "raw keys" : "transactional keys")
        + (Keyspace is null ? "" : $" of keyspace {Keyspace}");
}
