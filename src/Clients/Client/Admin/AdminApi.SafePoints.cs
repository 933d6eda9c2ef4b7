using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client;

/// <summary>The state of garbage collection, which removes old versions.</summary>
/// <param name="TxnSafePoint">
/// The transaction safe point. Transactions and snapshots cannot read below this timestamp.
/// </param>
/// <param name="GcSafePoint">
/// The GC safe point. Stores may remove the versions that only reads below this timestamp would need.
/// </param>
/// <param name="Barriers">
/// The barriers that have not expired, lowest timestamp first. If a barrier holds the safe points back, it is the first
/// one.
/// </param>
/// <param name="LifeTime">
/// How long old versions stay readable. Null: PD does not advance the safe points by itself.
/// </param>
/// <param name="RunInterval">The interval at which PD advances the safe points.</param>
/// <param name="Problem">Why the last run did not finish; empty if it did.</param>
public sealed record GcStatus(
    ulong TxnSafePoint,
    ulong GcSafePoint,
    IReadOnlyList<GCBarrierInfo> Barriers,
    TimeSpan? LifeTime,
    TimeSpan RunInterval,
    string Problem
);

// Safe points and barriers. Both safe points only ever advance, and a barrier is never below the transaction safe
// point.
public sealed partial class AdminApi
{
    /// <summary>
    /// Returns both safe points, the barriers that have not expired, and the settings by which PD advances the safe
    /// points.
    /// </summary>
    public async Task<GcStatus> GetGcStateAsync(CancellationToken cancellationToken = default)
    {
        var response = await AskPdAsync<GetGCStateResponse>(Start("reading the safe points", cancellationToken), () =>
                new GetGCStateRequest()
            )
            .ConfigureAwait(false);
        return new GcStatus(
            response.GcState.TxnSafePoint,
            response.GcState.GcSafePoint,
            [.. response.GcState.GcBarriers],
            response.LifeTimeMillis == 0 ? null : TimeSpan.FromMilliseconds(response.LifeTimeMillis),
            TimeSpan.FromMilliseconds(response.RunIntervalMillis),
            response.Problem
        );
    }

    /// <summary>
    /// Advances the transaction safe point to a timestamp, or to the lowest barrier below that. Transactions and
    /// snapshots cannot read below the safe point.
    /// </summary>
    /// <exception cref="ServerErrorException">
    /// The target is below the current transaction safe point, or later than any timestamp that PD has issued.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task<AdvanceTxnSafePointResponse> AdvanceTxnSafePointAsync(
        ulong target,
        CancellationToken cancellationToken = default
    ) =>
        ChangeAsync<AdvanceTxnSafePointResponse>(
            "advancing the transactions' safe point",
            () => new AdvanceTxnSafePointRequest { Target = target },
            cancellationToken
        );

    /// <summary>
    /// Advances the GC safe point, so that stores may remove the versions that only older reads need.
    /// </summary>
    /// <exception cref="ServerErrorException">
    /// The target is below the current GC safe point, or above the transaction safe point.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task AdvanceGcSafePointAsync(ulong target, CancellationToken cancellationToken = default) =>
        ChangeAsync<AdvanceGCSafePointResponse>(
            "advancing the GC safe point",
            () => new AdvanceGCSafePointRequest { Target = target },
            cancellationToken
        );

    /// <summary>
    /// Sets a barrier, which keeps everything from a timestamp on readable for a limited time. Set it again to prolong
    /// that time.
    /// </summary>
    /// <param name="ttl">How long the barrier lasts, rounded up to whole seconds. Null: until it is deleted.</param>
    /// <exception cref="ServerErrorException">The timestamp is below the transaction safe point.</exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task SetGcBarrierAsync(
        string id,
        ulong timestamp,
        TimeSpan? ttl,
        CancellationToken cancellationToken = default
    ) =>
        ChangeAsync<SetGCBarrierResponse>(
            $"setting barrier {id}",
            () =>
                new SetGCBarrierRequest
                {
                    BarrierId = id,
                    BarrierTs = timestamp,
                    TtlSeconds = ttl is { } time ? (long)Math.Ceiling(time.TotalSeconds) : long.MaxValue,
                },
            cancellationToken
        );

    /// <summary>Deletes a barrier.</summary>
    /// <returns>
    /// The deleted barrier. Null if there was none, or if an earlier attempt whose answer was lost has deleted it.
    /// </returns>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public async Task<GCBarrierInfo?> DeleteGcBarrierAsync(string id, CancellationToken cancellationToken = default)
    {
        var response = await ChangeAsync<DeleteGCBarrierResponse>(
                $"deletion of barrier {id}",
                () => new DeleteGCBarrierRequest { BarrierId = id },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.DeletedBarrierInfo;
    }
}
