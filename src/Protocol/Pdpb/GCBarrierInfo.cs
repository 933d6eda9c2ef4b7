namespace TiKvActors.Protocol.Pdpb;

internal sealed partial class GCBarrierInfo
{
    /// <summary>Begins the id of the barrier that a flashback holds at its version until it has finished.</summary>
    public const string FlashbackPrefix = "flashback-";

    public bool IsOfFlashback => BarrierId.StartsWith(FlashbackPrefix, StringComparison.Ordinal);
}
