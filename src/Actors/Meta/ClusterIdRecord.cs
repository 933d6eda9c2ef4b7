using Google.Protobuf;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Regions.Meta;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// The meta group's record of the cluster whose PD it stores: a <see cref="ClusterIdentityDecided"/>, written once.
/// Members without a store learn the cluster id from it.
/// </summary>
internal static class ClusterIdRecord
{
    private const string Name = "pd/cluster";

    /// <summary>Returns the cluster id recorded in a member's rows; 0 if PD has never started.</summary>
    public static ulong ReadId(IMetaView rows) =>
        MetaRecords.Read(rows, Name) is { } record
            ? ClusterIdentityDecided.Parser.ParseFrom(record.Value).ClusterId
            : 0;

    /// <exception cref="MetaGroupException">There was no response in time.</exception>
    public static async Task PutAsync(MetaClient group, ClusterIdentityDecided cluster)
    {
        if (await group.ReadRecordAsync(Name).ConfigureAwait(false) is null)
            await group.PutRecordAsync(Name, expectedRevision: 0, cluster.ToByteString()).ConfigureAwait(false);
    }
}
