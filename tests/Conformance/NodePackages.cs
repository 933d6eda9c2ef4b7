namespace TiKvActors.Conformance;

/// <summary>
/// Installs the packages from node/package-lock.json for Node.js, in the output directory of the tests.
/// </summary>
internal static class NodePackages
{
    private static readonly Lazy<string?> _unavailable = new(Install);

    public static string Directory { get; } = Path.Combine(AppContext.BaseDirectory, "node");

    /// <summary>Why Node.js or the packages can't be used; null if they can.</summary>
    public static string? Unavailable => _unavailable.Value;

    private static string? Install()
    {
        var wanted = File.ReadAllText(Path.Combine(Directory, "package-lock.json"));
        var installed = Path.Combine(Directory, "installed");
        if (File.Exists(installed) && File.ReadAllText(installed) == wanted)
            return null;
        try
        {
            if (!IsRecent(Programs.Run(["node", "--version"])))
                return "the foreign client of gRPC needs Node.js 26 or later";
            Programs.Run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], Directory);
        }
        catch (InvalidOperationException e)
        {
            return $"the foreign client of gRPC could not be installed: {e.Message.Trim()}";
        }
        catch (System.ComponentModel.Win32Exception)
        {
            return "the foreign client of gRPC needs Node.js 26 or later, with npm";
        }

        File.WriteAllText(installed, wanted);
        return null;
    }

    private static bool IsRecent(string version) =>
        int.TryParse(version.TrimStart('v').Split('.')[0], out var major) && major >= 26;
}
