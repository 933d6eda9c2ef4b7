namespace TiKvActors.Protocol.Keys;

/// <summary>The id of a keyspace in API V2. All its raw and transactional keys contain it, as three bytes.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly record struct KeyspaceId
{
    /// <summary>The highest id. The first of the three bytes is always 0 (see <see cref="KeyspaceKeys"/>).</summary>
    public const uint MaxValue = 0xFFFF;

    /// <summary>The keyspace named DEFAULT, which exists from the start.</summary>
    public static KeyspaceId Default => default;

    /// <exception cref="ArgumentOutOfRangeException">The value is above <see cref="MaxValue"/>.</exception>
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
        KeyspaceKeys.Contains(key) && key is [_, _, var high, var low, ..]
            ? new KeyspaceId((uint)(high << 8 | low))
            : null;

    public override string ToString() => Value.ToString(System.Globalization.CultureInfo.InvariantCulture);
}
