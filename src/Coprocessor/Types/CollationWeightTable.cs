using System.IO.Compression;

namespace TiKvActors.Coprocessor.Types;

/// <summary>Reads the embedded weights of collations. tools/Weights writes them, and describes their format.</summary>
internal static class CollationWeightTable
{
    public const int WeightBits = 16;

    private const int MaxWeights = 8;

    /// <summary>
    /// Returns the weights of each code point. The first weight is in the lowest bits, and unused bits are zero.
    /// </summary>
    public static UInt128[] Load(string collation)
    {
        var resource = typeof(CollationWeightTable).Assembly.GetManifestResourceStream($"{collation}.br")
            ?? throw new InvalidOperationException($"the program lacks the weights of {collation}");
        using var reader = new BinaryReader(new BufferedStream(new BrotliStream(resource, CompressionMode.Decompress)));
        var table = new UInt128[reader.ReadInt32()];
        var latest = new ushort[MaxWeights];
        for (var character = 0; character < table.Length; character++)
        {
            var count = reader.ReadByte();
            for (var i = 0; i < count; i++)
            {
                latest[i] += reader.ReadUInt16();
                table[character] |= (UInt128)latest[i] << (i * WeightBits);
            }
        }

        return table;
    }
}
