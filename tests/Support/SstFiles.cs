using System.Text;

namespace TiKvActors.Support;

/// <summary>Damages the SST files of a closed RocksDB engine, like a failing disk.</summary>
internal static class SstFiles
{
    private const int Step = 4_000;

    /// <summary>
    /// The offset of the first flipped bit. The first block, of 16 KiB, stays intact, because the store reads it when
    /// it opens.
    /// </summary>
    private const int First = 20_000;

    /// <summary>
    /// Flips one bit in every 4,000 bytes of the rows of a column family. The store can still be opened.
    /// </summary>
    /// <returns>The number of flipped bits.</returns>
    public static int Rot(string engine, string family, int seed)
    {
        var random = new Random(seed);
        var flips = 0;
        foreach (var file in Directory.GetFiles(engine, "*.sst").Order(StringComparer.Ordinal))
        {
            var bytes = File.ReadAllBytes(file);
            // Find the end of the property name rocksdb.column.family.name, followed by its value.
            if (bytes.AsSpan().IndexOf(Encoding.ASCII.GetBytes($"name{family}")) < 0)
                continue;
            // An SST file begins with the rows. The index, the filter and the properties follow.
            for (var at = First; at + Step < bytes.Length * 3 / 4; at += Step, flips++)
                bytes[at + random.Next(Step)] ^= (byte)(1 << random.Next(8));
            File.WriteAllBytes(file, bytes);
        }

        return flips;
    }
}
