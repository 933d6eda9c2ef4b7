namespace TiKvActors.Protocol;

internal static class RegionDisplayNames
{
    public const ulong MetaGroupId = ulong.MaxValue;

    /// <summary>Returns "region 7", or "the meta group".</summary>
    public static string Describe(ulong regionId) => regionId == MetaGroupId ? "the meta group" : $"region {regionId}";
}
