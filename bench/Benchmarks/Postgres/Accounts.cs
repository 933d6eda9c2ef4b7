using TiKvActors.Host.Bench;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The data set. A value consists of random bytes, of which the first eight are the balance.</summary>
internal static class Accounts
{
    public const int Count = 100_000;
    public const int ValueBytes = 100;
    private const int HotCount = 4;

    public static IEnumerable<(byte[] Key, byte[] Value)> Generate()
    {
        for (var i = 0; i < Count; i++)
        {
            var value = new byte[ValueBytes];
            Random.Shared.NextBytes(value);
            yield return (LoadGenerator.Key(i), value);
        }
    }

    public static byte[] RandomHotKey() => LoadGenerator.Key(Random.Shared.Next(HotCount));

    /// <summary>Returns a key that is neither hot nor the given one.</summary>
    public static byte[] RandomColdKey(byte[]? except = null)
    {
        var key = LoadGenerator.Key(Random.Shared.Next(HotCount, Count));
        return key.AsSpan().SequenceEqual(except) ? RandomColdKey(except) : key;
    }

    /// <summary>Returns a copy of the value with a changed balance.</summary>
    public static byte[] Add(byte[]? value, long amount)
    {
        ArgumentNullException.ThrowIfNull(value);
        byte[] changed = [.. value];
        BitConverter.TryWriteBytes(changed, unchecked(BitConverter.ToInt64(value) + amount));
        return changed;
    }
}
