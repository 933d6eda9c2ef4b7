namespace TiKvActors.Protocol.Keys;

/// <summary>The id of a keyspace in API V2. All its raw and transactional keys contain it, as three bytes.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly record struct KeyspaceId
{
    public const uint MaxValue = 0xFF_FFFF;

    /// <summary>The keyspace named DEFAULT, which exists from the start.</summary>
    public static KeyspaceId Default => default;

    /// <exception cref="ArgumentOutOfRangeException">The value needs more than three bytes.</exception>
    public KeyspaceId(uint value)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(value, MaxValue);
        Value = value;
    }

    public uint Value { get; }

    /// <summary>
    /// Returns the keyspace of a raw or transactional request key of API V2; null if the key has no such prefix.
    /// </summary>
    public static KeyspaceId? Of(ReadOnlySpan<byte> key) =>
        key is [RawKeySpace.RawPrefix or TxnKeySpace.TxnPrefix, var high, var middle, var low, ..]
            ? new KeyspaceId((uint)(high << 16 | middle << 8 | low))
            : null;

    public override string ToString() => Value.ToString(System.Globalization.CultureInfo.InvariantCulture);
}
