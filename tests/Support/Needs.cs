using System.Diagnostics;
using System.Reflection;

namespace TiKvActors.Support;

/// <summary>
/// Skips the rest of a test that can't run here. A helper that calls these methods skips all tests that use it.
/// </summary>
internal static class Needs
{
    /// <param name="feature">What the other systems lack, such as "/proc".</param>
    public static void Linux(string feature) =>
        Assert.SkipUnless(OperatingSystem.IsLinux(), $"needs Linux, for {feature}");

    /// <param name="feature">What Windows lacks, such as "signals".</param>
    public static void Unix(string feature) =>
        Assert.SkipUnless(!OperatingSystem.IsWindows(), $"needs Linux or macOS, for {feature}");

    /// <summary>Skips a test in a Debug build, which allocates more and keeps objects alive for longer.</summary>
    public static void OptimizedCode() =>
        Assert.SkipUnless(
            typeof(Needs).Assembly.GetCustomAttribute<DebuggableAttribute>() is not { IsJITOptimizerDisabled: true },
            "needs a Release build"
        );

    /// <param name="unavailable">Why something that the test needs is missing; null if it isn't.</param>
    public static void Available(string? unavailable)
    {
        if (unavailable is not null)
            Assert.Skip(unavailable);
    }
}
