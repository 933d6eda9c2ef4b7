using System.Text;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Transfer;

/// <summary>Chooses the keys at which regions are split before a large file is imported.</summary>
internal static class SplitKeys
{
    /// <summary>The default of <c>tikv.region.split-size</c>.</summary>
    public const long RegionSize = 96L << 20;

    /// <summary>Enough samples that a part of an unsorted file is very rarely twice as large as it should be.</summary>
    private const int SamplesPerPart = 32;

    /// <summary>
    /// Returns keys that divide the data of a file into parts of about half a region, in key order. The file need not be sorted. Returns no
    /// keys if the data fits into one region.
    /// </summary>
    /// <param name="file">A seekable stream of <see cref="TransferLine"/>s. It stays open, at an unspecified position.</param>
    public static IReadOnlyList<byte[]> Choose(Stream file, bool hex, long regionSize = RegionSize)
    {
        var (length, partSize) = (file.Length, regionSize / 2);
        if (length <= regionSize)
            return [];
        var count = length / partSize * SamplesPerPart;
        var keys = new List<byte[]>();
        long textBytes = 0, dataBytes = 0;
        for (var i = 0L; i < count; i++)
        {
            if (LineAfter(file, length / count * i) is not { } text || Parse(text, hex) is not { } line)
                continue;
            keys.Add(line.Key);
            textBytes += Encoding.UTF8.GetByteCount(text) + 1;
            dataBytes += line.Key.Length + line.Value.Length;
        }

        // Hexadecimal and escaped bytes take more room in the file than in a region.
        var size = keys.Count == 0 ? 0 : (double)length * dataBytes / textBytes;
        return size <= regionSize ? [] : Divide(keys, (int)Math.Round(size / partSize));
    }

    /// <summary>Returns the first key of each part but the first. Equal keys stay in one part.</summary>
    private static List<byte[]> Divide(List<byte[]> samples, int parts)
    {
        samples.Sort((a, b) => a.AsSpan().SequenceCompareTo(b));
        var starts = new List<byte[]>();
        for (var part = 1L; part < parts; part++)
        {
            var key = samples[(int)(part * samples.Count / parts)];
            if (!key.AsSpan().SequenceEqual(starts.LastOrDefault() ?? samples[0]))
                starts.Add(key);
        }

        return starts;
    }

    /// <summary>Returns the line after the one that contains the offset; null if that is the last line.</summary>
    private static string? LineAfter(Stream file, long offset)
    {
        file.Position = offset;
        // Disposing the reader would close the file.
        var lines = new Utf8Lines(file);
        lines.ReadLine();
        return lines.ReadLine();
    }

    /// <returns>Null if the line is invalid. The import reports that when it reaches the line.</returns>
    private static TransferLine? Parse(string text, bool hex)
    {
        try
        {
            var line = TransferLine.Parse(text, hex);
            return RequestLimits.CheckKey(line.Key) is null ? line : null;
        }
        catch (FormatException)
        {
            return null;
        }
    }
}
