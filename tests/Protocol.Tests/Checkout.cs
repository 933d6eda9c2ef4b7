namespace TiKvActors.Protocol.Tests;

/// <summary>Finds the files of the checkout with which tests compare the code.</summary>
internal static class Checkout
{
    public static string Root { get; } = FindRoot();

    private static string FindRoot()
    {
        var folder = new DirectoryInfo(AppContext.BaseDirectory);
        while (!File.Exists(Path.Combine(folder.FullName, "TiKvActors.sln")))
            folder = folder.Parent
                ?? throw new DirectoryNotFoundException($"no TiKvActors.sln above {AppContext.BaseDirectory}");
        return folder.FullName;
    }
}
