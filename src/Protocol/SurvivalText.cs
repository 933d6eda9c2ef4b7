namespace TiKvActors.Protocol;

internal sealed partial class Survival
{
    /// <summary>What the loss would do, such as "could stop PD".</summary>
    public string Outcome =>
        Stops.Length == 0
            ? "would stop nothing"
            : $"could stop {Stops}{(IsDueToLag ? ", until lagging replicas have caught up" : "")}";
}
