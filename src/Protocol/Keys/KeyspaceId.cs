namespace TiKvActors.Protocol.Keys;

/// <summary>The id of a keyspace in API V2. All its raw and transactional keys contain it, as three bytes.</summary>
internal readonly record struct KeyspaceId
{
    /// <summary>The highest id in a TiKV cluster. Our own clusters stop at <see cref="KeyspaceKeys.MaxId"/>.</summary>
    public const uint MaxValue = 0xFF_FFFF;

    /// <summary>The keyspace named DEFAULT, which exists from the start.</summary>
    public static KeyspaceId Default => default;

    /// <exception cref="ArgumentOutOfRangeException">The value is above <see cref="MaxValue"/>.</exception>
    public KeyspaceId(uint value)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(value, MaxValue);
        Value = value;
    }

    public uint Value { get; }

    public override string ToString() => Value.ToString(System.Globalization.CultureInfo.InvariantCulture);
}
