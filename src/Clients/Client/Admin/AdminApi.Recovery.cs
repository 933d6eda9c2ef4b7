using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>
/// What is left to do until all regions have a leader again. See <see cref="AdminApi.RecoverRegionsAsync"/>.
/// </summary>
/// <param name="WaitsForStores">
/// The stores that still have to report which regions they have, or to destroy replicas of regions that no longer
/// exist.
/// </param>
/// <param name="Regions">
/// The regions that lost the majority of their voters. If no voter is left, a learner takes over.
/// </param>
/// <param name="LostRanges">The key ranges of which no replica is left. They have no region id and no peers.</param>
/// <param name="WithoutLeader">How many of the other regions have no leader yet.</param>
public sealed record RegionRecovery(
    IReadOnlyList<ulong> WaitsForStores,
    IReadOnlyList<RegionInfo> Regions,
    IReadOnlyList<RegionInfo> LostRanges,
    int WithoutLeader
)
{
    /// <summary>
    /// The time until which the remaining replicas heard from each lost store; null if that is unknown. They lack what
    /// it has acknowledged since about a second earlier, and more if they were catching up.
    /// </summary>
    public IReadOnlyDictionary<ulong, DateTimeOffset?> LastHeard { get; init; } =
        new Dictionary<ulong, DateTimeOffset?>();
}

public sealed partial class AdminApi
{
    private static readonly TimeSpan _firstVerificationPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan _maxVerificationPause = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Recovers the regions that lost the majority of their replicas, because stores were destroyed. The remaining
    /// replicas go on without the lost ones; their last writes may be missing. Each call describes what is left to do,
    /// and does the next step if <paramref name="isConfirmed"/> is true. So repeat it until nothing is left. A recovery
    /// that was interrupted goes on with the next call.
    /// </summary>
    /// <param name="storeIds">The destroyed stores. They can never return, even if they still exist.</param>
    /// <param name="isConfirmed">False: only describe what would be done.</param>
    /// <param name="fillsLostRanges">
    /// Whether to create empty regions for the ranges of which no replica is left. Their data is lost for good.
    /// </param>
    /// <exception cref="ServerErrorException">
    /// One of the stores is alive or unknown, or another store is silent.
    /// </exception>
    public async Task<RegionRecovery> RecoverRegionsAsync(
        IReadOnlyCollection<ulong> storeIds,
        bool isConfirmed,
        bool fillsLostRanges = false,
        CancellationToken cancellationToken = default
    )
    {
        var call = Start("recovering regions", cancellationToken);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var answer = await AskPdAsync<RecoverRegionsResponse>(call, () => new RecoverRegionsRequest
                {
                    StoreIds = { storeIds },
                    Confirmed = isConfirmed,
                    FillsLostRanges = fillsLostRanges,
                })
            .ConfigureAwait(false);
        return new RegionRecovery(
            answer.WaitsForStoreIds,
            [.. answer.Regions.Select(r => Describe(r, null))],
            [
                .. answer.LostRanges.Select(r =>
                    Describe(new Protocol.Metapb.Region { StartKey = r.StartKey, EndKey = r.EndKey }, null)
                ),
            ],
            (int)answer.RegionsWithoutLeader
        )
        {
            LastHeard = answer.HeardAt.ToDictionary(
                store => store.Key,
                store => store.Value > 0 ? DateTimeOffset.FromUnixTimeMilliseconds(store.Value) : (DateTimeOffset?)null
            ),
        };
    }

    /// <summary>
    /// Compares the replicas of a region: all of them hash their rows at the same entry of the region's log. The region
    /// keeps serving. PD waits up to 30 s for the hashes, and remembers a difference until the replicas are equal
    /// again.
    /// </summary>
    /// <returns>The verdict, and what each replica has found.</returns>
    /// <exception cref="ServerErrorException">There is no such region.</exception>
    public async Task<RegionVerification> VerifyRegionAsync(
        ulong regionId,
        CancellationToken cancellationToken = default
    )
    {
        var id = 0ul;
        var pause = _firstVerificationPause;
        while (true)
        {
            var response = await AskPdAsync<VerifyRegionResponse>(
                    Start($"verifying region {regionId}", cancellationToken),
                    () => new VerifyRegionRequest { RegionId = regionId, VerificationId = id }
                )
                .ConfigureAwait(false);
            if (response.Verification.Verdict != RegionVerification.Types.Verdict.Running)
                return response.Verification;
            id = response.Verification.Id;
            await Task.Delay(pause, _cluster.Environment.Time, cancellationToken).ConfigureAwait(false);
            pause = 2 * pause < _maxVerificationPause ? 2 * pause : _maxVerificationPause;
        }
    }

    /// <summary>
    /// Replaces replicas of a region by copies of one that stays. What only they have is lost. The replacement has only
    /// begun when this call returns. PD forgets the choice if it restarts, and a later call for the region overrules
    /// it.
    /// </summary>
    /// <param name="storeIds">
    /// The stores whose replicas are deleted. They get new ones if no other stores are free.
    /// </param>
    /// <exception cref="ServerErrorException">
    /// There is no such region, it has no replica on a store, or no voter would stay.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task ReplaceReplicasAsync(
        ulong regionId,
        IReadOnlyCollection<ulong> storeIds,
        CancellationToken cancellationToken = default
    ) =>
        ChangeAsync<ReplaceReplicasResponse>(
            $"replacement of replicas of region {regionId}",
            () => new ReplaceReplicasRequest { RegionId = regionId, StoreIds = { storeIds } },
            cancellationToken
        );
}
