using System.Globalization;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Transactions;

/// <summary>The keys and values of sequences and counters. Values are decimal digits, as in JSON.</summary>
internal static class CounterEncoding
{
    /// <summary>The maximum number of keys that a counter has.</summary>
    public const int Shards = 1024;

    /// <summary>Follows a counter's key. If that is a tuple, the keys of the shards are tuples, too.</summary>
    private static readonly TupleKey _suffix = new("#counter");

    public static byte[] KeyOfShard(TikvBytes counter, int shard)
    {
        TikvBytes suffix = _suffix.Append(shard);
        return [.. counter.Span, .. suffix.Span];
    }

    public static KeyRange RangeOf(TikvBytes counter) => new(KeyOfShard(counter, 0), KeyOfShard(counter, Shards));

    public static string Format(long number) => number.ToString(CultureInfo.InvariantCulture);

    /// <param name="value">Null if the key is absent, which counts as 0.</param>
    /// <exception cref="InvalidRequestException">The value is not a number.</exception>
    public static long Parse(ReadOnlySpan<byte> key, byte[]? value)
    {
        if (value is null)
            return 0;
        if (long.TryParse(value, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number))
            return number;
        throw new InvalidRequestException(
            $"key {KeyText.Brief(key)} has a value that is not a number: a sequence or counter needs a key of its own"
        );
    }
}
