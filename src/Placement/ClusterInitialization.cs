using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Placement;

/// <summary>Creates the first events of a cluster, and checks its API mode.</summary>
internal static class ClusterInitialization
{
    /// <param name="version">
    /// The oldest cluster version that the initial member supports. PD raises it once all nodes have reported.
    /// </param>
    public static IReadOnlyList<IMessage> New(PdConfig config, ulong clusterId, uint version = ClusterVersions.First)
    {
        var identity = new ClusterIdentityDecided { ClusterId = clusterId, ApiVersion = ModeOf(config) };
        return version == ClusterVersions.First
            ? [identity]
            : [identity, new ClusterVersionChanged { Version = version }];
    }

    public static APIVersion ModeOf(PdConfig config) => config.ApiVersion ?? APIVersion.V2;

    /// <returns>Null if the configuration agrees with the cluster's API mode; otherwise the error message.</returns>
    public static string? CheckApiMode(ClusterIdentityDecided identity, PdConfig config) =>
        config.ApiVersion is not { } wanted || identity.ApiVersion == wanted
            ? null
            : $"cluster {identity.ClusterId} has API mode {identity.ApiVersion}, but the configuration says {wanted}. "
                + "The mode of a cluster cannot change: "
                + $"configure {identity.ApiVersion}, or start with an empty data directory";
}
