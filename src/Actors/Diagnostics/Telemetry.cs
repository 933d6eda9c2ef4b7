namespace TiKvActors.Actors.Diagnostics;

internal static class Telemetry
{
    public const string MeterName = "TiKvActors";
}
