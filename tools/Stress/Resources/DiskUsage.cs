namespace TiKvActors.Stress.Resources;

/// <summary>Measures a directory whose files come and go.</summary>
internal static class DiskUsage
{
    /// <summary>Returns the length of all files below a directory, in bytes.</summary>
    public static long Of(string directory)
    {
        try
        {
            // Exists also caches the length, so a file that is deleted afterwards causes no exception.
            return new DirectoryInfo(directory).EnumerateFiles().Sum(file => file.Exists ? file.Length : 0)
                + Directory.EnumerateDirectories(directory).Sum(Of);
        }
        catch (DirectoryNotFoundException)
        {
            // The store has deleted it meanwhile, or a power loss is replacing it.
            return 0;
        }
    }
}
