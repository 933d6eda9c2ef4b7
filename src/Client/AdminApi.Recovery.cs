using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>What is left to do until all regions have a leader again. See <see cref="AdminApi.RecoverRegionsAsync"/>.</summary>
/// <param name="WaitsForStores">
/// The stores that still have to report which regions they have, or to destroy replicas of regions that no longer exist.
/// </param>
/// <param name="Regions">The regions that lost the majority of their replicas.</param>
/// <param name="LostRanges">The key ranges of which no voter is left. They have no region id and no peers.</param>
/// <param name="WithoutLeader">How many of the other regions have no leader yet.</param>
public sealed record RegionRecovery(
    IReadOnlyList<ulong> WaitsForStores, IReadOnlyList<RegionInfo> Regions, IReadOnlyList<RegionInfo> LostRanges, int WithoutLeader);

public sealed partial class AdminApi
{
    /// <summary>
    /// Recovers the regions that lost the majority of their replicas, because stores were destroyed. The remaining replicas go on without
    /// the lost ones; their last writes may be missing. Each call describes what is left to do, and does the next step if
    /// <paramref name="isConfirmed"/> is true. So repeat it until nothing is left. A recovery that was interrupted goes on with the
    /// next call.
    /// </summary>
    /// <param name="storeIds">The destroyed stores. They can never return, even if they still exist.</param>
    /// <param name="isConfirmed">False: only describe what would be done.</param>
    /// <param name="fillsLostRanges">
    /// Whether to create empty regions for the ranges of which no voter is left. Their data is lost for good, even if a learner has a copy.
    /// </param>
    /// <exception cref="ServerErrorException">One of the stores is alive or unknown, or another store is silent.</exception>
    public async Task<RegionRecovery> RecoverRegionsAsync(
        IReadOnlyCollection<ulong> storeIds, bool isConfirmed, bool fillsLostRanges = false, CancellationToken cancellation = default)
    {
        var call = Start("recovering regions", cancellation);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var answer = await _cluster.Pd.AskAsync<RecoverRegionsResponse>(
            call, () => new RecoverRegionsRequest { StoreIds = { storeIds }, Confirmed = isConfirmed, FillsLostRanges = fillsLostRanges })
            .ConfigureAwait(false);
        return new RegionRecovery(
            answer.WaitsForStoreIds, [.. answer.Regions.Select(r => Describe(r, null))],
            [.. answer.LostRanges.Select(r => Describe(new Protocol.Metapb.Region { StartKey = r.StartKey, EndKey = r.EndKey }, null))],
            (int)answer.RegionsWithoutLeader);
    }
}
