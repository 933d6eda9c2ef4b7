using TiKvActors.Protocol;

namespace TiKvActors.Client;

public sealed partial class AdminApi
{
    private static readonly TimeSpan _firstVerificationPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan _maxVerificationPause = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Compares the replicas of a region: all of them hash their rows at the same entry of the region's log. The region keeps serving. PD
    /// waits up to 30 s for the hashes, and remembers a difference until the replicas are equal again.
    /// </summary>
    /// <returns>The verdict, and what each replica has found.</returns>
    /// <exception cref="ServerErrorException">There is no such region.</exception>
    public async Task<RegionVerification> VerifyRegionAsync(ulong regionId, CancellationToken cancellation = default)
    {
        var (id, pause) = (0ul, _firstVerificationPause);
        while (true)
        {
            var response = await _cluster.Pd.AskAsync<VerifyRegionResponse>(
                Start($"verifying region {regionId}", cancellation),
                () => new VerifyRegionRequest { RegionId = regionId, VerificationId = id }).ConfigureAwait(false);
            if (response.Verification.Verdict != RegionVerification.Types.Verdict.Running)
                return response.Verification;
            id = response.Verification.Id;
            await Task.Delay(pause, _cluster.Environment.Time, cancellation).ConfigureAwait(false);
            pause = 2 * pause < _maxVerificationPause ? 2 * pause : _maxVerificationPause;
        }
    }

    /// <summary>
    /// Replaces replicas of a region by copies of one that stays. What only they have is lost. The replacement has only begun when this
    /// call returns. PD forgets the choice if it restarts, and a later call for the region overrules it.
    /// </summary>
    /// <param name="storeIds">The stores whose replicas are deleted. They get new ones if no other stores are free.</param>
    /// <exception cref="ServerErrorException">There is no such region, it has no replica on a store, or no voter would stay.</exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task ReplaceReplicasAsync(ulong regionId, IReadOnlyCollection<ulong> storeIds, CancellationToken cancellation = default) =>
        ChangeAsync<ReplaceReplicasResponse>(
            $"replacement of replicas of region {regionId}",
            () => new ReplaceReplicasRequest { RegionId = regionId, StoreIds = { storeIds } }, cancellation);
}
