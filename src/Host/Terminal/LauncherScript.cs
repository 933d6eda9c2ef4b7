namespace TiKvActors.Host.Terminal;

/// <summary>The script <c>./tkv</c>, which builds this binary in a checkout and starts it.</summary>
internal static class LauncherScript
{
    /// <summary>Whether the script has started this process.</summary>
    public static bool IsInUse { get; } = Environment.GetEnvironmentVariable("TKV_SCRIPT") is not null;

    /// <summary>The program's name in a line that the user is asked to copy.</summary>
    public static string ProgramName
    {
        get
        {
            if (IsInUse)
                return "./tkv";
            // After `dotnet run`, the program is in its project's output directory, and not on the PATH.
            if (!File.Exists(Path.Combine(AppContext.BaseDirectory, "../../../Host.csproj")))
                return "tkv";
            var program = Path.GetRelativePath(".", Path.Combine(AppContext.BaseDirectory, "tkv.dll"));
            return $"dotnet \"{program}\"";
        }
    }
}
