using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Protocol;

/// <summary>
/// The conventions by which nodes declare their site. A site is a place that can fail as a whole, such as a data
/// centre.
/// </summary>
internal static class Sites
{
    /// <summary>The label of a store that names its site. TiDB and TiKV's clients use the same one.</summary>
    public const string Label = "zone";

    private const string RolePrefix = "pd-in-";

    /// <summary>Returns the site that the labels name; empty if they name none.</summary>
    public static string Of(IEnumerable<StoreLabel> labels) =>
        labels.FirstOrDefault(label => label.Key == Label)?.Value ?? "";

    /// <summary>Returns the role that the PD nodes of a site have in the Akka cluster.</summary>
    public static string PdRole(string site) => RolePrefix + site;

    /// <summary>Returns the site of a PD node with these roles; empty if it has none.</summary>
    public static string OfRoles(IEnumerable<string> roles) =>
        roles.FirstOrDefault(role => role.StartsWith(RolePrefix, StringComparison.Ordinal))?[RolePrefix.Length..] ?? "";
}
