namespace TiKvActors.Protocol.Tests;

/// <summary>Finds the files of the checkout with which tests compare the code.</summary>
internal static class Checkout
{
    public static string Root { get; } = FindRoot();

    /// <summary>The folder with recorded facts about TiKV's wire protocol. It is next to the checkout; null if it does not exist.</summary>
    public static string? WireFacts { get; } = Directory.Exists(Path.Combine(Root, "../shared/wire"))
        ? Path.Combine(Root, "../shared/wire")
        : null;

    private static string FindRoot()
    {
        var folder = new DirectoryInfo(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(folder.FullName, "TiKvActors.sln")))
            folder = folder.Parent ?? throw new DirectoryNotFoundException($"no TiKvActors.sln above {AppContext.BaseDirectory}");
        return folder.FullName;
    }
}
