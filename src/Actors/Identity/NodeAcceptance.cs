namespace TiKvActors.Actors.Identity;

/// <summary>Whether the cluster has accepted a part of this node: its store, or its meta group member.</summary>
/// <param name="Refusal">
/// Why the cluster refuses it. Empty if it is accepted, or if the cluster has not responded yet.
/// </param>
internal sealed record NodeAcceptance(bool IsGiven, string Refusal)
{
    public static readonly NodeAcceptance Given = new(true, "");

    public static readonly NodeAcceptance Awaited = new(false, "");

    public static NodeAcceptance Refused(string reason) => new(false, reason);
}
