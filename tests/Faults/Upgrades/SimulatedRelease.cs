using System.Globalization;
using TiKvActors.Protocol;

namespace TiKvActors.Faults.Upgrades;

/// <summary>
/// Turns <c>tkv server</c> into a later release, which supports other cluster versions and has the feature
/// <see cref="Greetings"/>. All its code is in this assembly, so the program that users get can't be made to claim
/// another version.
/// </summary>
internal static class SimulatedRelease
{
    private const string Variable = "TKV_SIMULATED_RELEASE";

    /// <summary>The release that follows this one.</summary>
    public static ProgramVersion Next { get; } = new("next", ClusterVersions.Newest, ClusterVersions.Newest + 1);

    /// <summary>The release after that, which no longer supports this one's cluster version.</summary>
    public static ProgramVersion AfterNext { get; } = new("after-next", Next.Newest, Next.Newest + 1);

    /// <summary>Returns the variables that make a process the release.</summary>
    public static Dictionary<string, string> EnvironmentOf(ProgramVersion release) =>
        new()
        {
            ["DOTNET_STARTUP_HOOKS"] = typeof(SimulatedRelease).Assembly.Location,
            [Variable] = string.Create(
                CultureInfo.InvariantCulture,
                $"{release.Release} {release.Oldest} {release.Newest}"
            ),
        };

    public static void Install()
    {
        var words = Environment.GetEnvironmentVariable(Variable)!.Split(' ');
        ProgramVersion.Current = new ProgramVersion(
            words[0],
            uint.Parse(words[1], CultureInfo.InvariantCulture),
            uint.Parse(words[2], CultureInfo.InvariantCulture)
        );
    }
}
