using System.Reflection;

namespace TiKvActors.Protocol;

/// <summary>A release of the program, and the range of cluster versions that it supports.</summary>
internal sealed record ProgramVersion(string Release, uint Oldest, uint Newest)
{
    private const string Guide = "docs/operating/upgrades.md";

    /// <summary>
    /// The version of the running program. No setting changes it, because a node that claims a version that it doesn't
    /// have would damage its cluster. Only tests replace it, to simulate other releases.
    /// </summary>
    public static ProgramVersion Current { get; internal set; } =
        new(
            typeof(ProgramVersion)
                .Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!
                .InformationalVersion,
            ClusterVersions.Oldest,
            ClusterVersions.Newest
        );

    /// <summary>
    /// The cluster version that a new node assumes until it learns the real one. It is 0 if the program doesn't support
    /// the first version: then the node can't assume that it may take part at all.
    /// </summary>
    public uint Assumed => Supports(ClusterVersions.First) ? ClusterVersions.First : 0;

    public bool Supports(uint clusterVersion) => clusterVersion >= Oldest && clusterVersion <= Newest;

    /// <param name="subject">What has the cluster version, such as "the cluster".</param>
    /// <returns>The reason and the remedy; null if the program supports the cluster version.</returns>
    public string? CheckSupports(uint clusterVersion, string subject)
    {
        if (clusterVersion > Newest)
            return $"this program ({Release}) is too old: {subject} has cluster version {clusterVersion}, "
                + $"and the program supports at most {Newest}. Start the node with a newer release ({Guide})";
        if (clusterVersion < Oldest)
            return $"this program ({Release}) is too new: "
                + $"{subject} has cluster version {clusterVersion}, and the program needs at least {Oldest}. "
                + $"First upgrade all nodes to a release that supports both ({Guide})";
        return null;
    }
}
