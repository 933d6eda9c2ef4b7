namespace TiKvActors.Coprocessor.Types;

/// <summary>Generates the UUIDs of one request. They have version 1 of RFC 9562, as in MySQL, TiDB and TiKV.</summary>
/// <param name="start">The time of the first UUID. Each further one is a tick later.</param>
/// <param name="nonce">Random bits for the clock sequence and the node, which tell requests apart.</param>
internal sealed class UuidGenerator(DateTimeOffset start, long nonce)
{
    private const int Version = 0x1000;
    private const int Variant = 0x8000;

    /// <summary>Indicates that the node is not the address of a network card.</summary>
    private const long MulticastBit = 1L << 40;

    private static readonly DateTimeOffset _epoch = new(1582, 10, 15, 0, 0, 0, TimeSpan.Zero);

    private long _ticks = (start - _epoch).Ticks;

    public string Next()
    {
        var time = _ticks;
        _ticks++;
        var high = Version | (time >> 48 & 0xFFF);
        var sequence = Variant | nonce >>> 50;
        var node = MulticastBit | (nonce & 0xFFFF_FFFF_FFFF);
        return $"{(uint)time:x8}-{(ushort)(time >> 32):x4}-{high:x4}-{sequence:x4}-{node:x12}";
    }
}
