using TiKvActors.Faults.Upgrades;

/// <summary>
/// Runs before <c>tkv</c> in a process whose <c>DOTNET_STARTUP_HOOKS</c> names this assembly. .NET requires this name,
/// without a namespace.
/// </summary>
internal static class StartupHook
{
    public static void Initialize() => SimulatedRelease.Install();
}
