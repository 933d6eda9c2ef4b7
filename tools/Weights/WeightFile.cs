using System.IO.Compression;

namespace TiKvActors.Weights;

/// <summary>Writes the weights of a collation in the format that README.md describes.</summary>
internal static class WeightFile
{
    private const int MaxWeights = 8;

    public static void Write(string path, ushort[][] table)
    {
        var compressed = new BrotliStream(File.Create(path), CompressionLevel.SmallestSize);
        using var writer = new BinaryWriter(new BufferedStream(compressed));
        writer.Write(table.Length);
        var latest = new ushort[MaxWeights];
        foreach (var weights in table)
        {
            if (weights.Length > MaxWeights)
                throw new InvalidDataException($"{path}: a character has more than {MaxWeights} weights");
            writer.Write((byte)weights.Length);
            for (var i = 0; i < weights.Length; i++)
            {
                writer.Write((ushort)(weights[i] - latest[i]));
                latest[i] = weights[i];
            }
        }
    }
}
