namespace TiKvActors.Actors.Identity;

/// <summary>Whether the cluster has accepted a part of this node: its store, or its meta group member.</summary>
/// <param name="Refusal">
/// Why the cluster refuses it. Empty if it is accepted, or if the cluster has not responded yet.
/// </param>
internal sealed record Acceptance(bool IsGiven, string Refusal)
{
    public static readonly Acceptance Given = new(true, "");

    public static readonly Acceptance Awaited = new(false, "");

    public static Acceptance Refused(string why) => new(false, why);
}
