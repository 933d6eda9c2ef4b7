namespace TiKvActors.Stress;

/// <summary>Makes a node on any machine start the gateways, workers and threads of a server with 16 cores.</summary>
internal static class LargeServer
{
    public static IReadOnlyDictionary<string, string> Environment { get; } =
        new Dictionary<string, string> { ["DOTNET_PROCESSOR_COUNT"] = "16" };
}
