namespace TiKvActors.Actors.Diagnostics;

internal static class Telemetry
{
    /// <summary>The name of the meter that has all metrics of a node.</summary>
    public const string MeterName = "TiKvActors";
}
