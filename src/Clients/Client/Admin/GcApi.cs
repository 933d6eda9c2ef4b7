using TiKvActors.Client.Cluster;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Admin;

/// <summary>Protects old versions from GC. Thread-safe.</summary>
public sealed class GcApi
{
    private readonly ClusterConnection _connection;

    internal GcApi(ClusterConnection connection) => _connection = connection;

    /// <summary>
    /// Sets a GC barrier (service safe point), which keeps everything from a timestamp on readable for a limited time.
    /// Set it again to extend that time.
    /// </summary>
    /// <param name="ttl">How long the barrier lasts, rounded up to whole seconds. Null: until it is deleted.</param>
    /// <exception cref="ServerErrorException">The timestamp is below the transaction safe point.</exception>
    public Task SetBarrierAsync(
        string id,
        ulong timestamp,
        TimeSpan? ttl,
        CancellationToken cancellationToken = default
    ) =>
        _connection.ChangePdAsync<SetGCBarrierResponse>(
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
    /// <returns>False if there was none, or if an earlier attempt whose response was lost has deleted it.</returns>
    public async Task<bool> DeleteBarrierAsync(string id, CancellationToken cancellationToken = default)
    {
        var response = await _connection
            .ChangePdAsync<DeleteGCBarrierResponse>(
                $"deletion of barrier {id}",
                () => new DeleteGCBarrierRequest { BarrierId = id },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.DeletedBarrierInfo is not null;
    }

    internal async Task<GcStatus> GetStateAsync(CancellationToken cancellationToken = default)
    {
        var response = await _connection
            .AskPdAsync<GetGCStateResponse>("reading the safe points", () => new GetGCStateRequest(), cancellationToken)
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
    internal Task<AdvanceTxnSafePointResponse> AdvanceTxnSafePointAsync(
        ulong target,
        CancellationToken cancellationToken = default
    ) =>
        _connection.ChangePdAsync<AdvanceTxnSafePointResponse>(
            "advancing the transactions' safe point",
            () => new AdvanceTxnSafePointRequest { Target = target },
            cancellationToken
        );

    /// <summary>
    /// Advances the GC safe point, so that stores may remove the versions that only older reads need. The caller must
    /// have resolved the older locks in all keyspaces.
    /// </summary>
    /// <exception cref="ServerErrorException">
    /// The target is below the current GC safe point, or above the transaction safe point.
    /// </exception>
    internal Task AdvanceGcSafePointAsync(ulong target, CancellationToken cancellationToken = default) =>
        _connection.ChangePdAsync<AdvanceGCSafePointResponse>(
            "advancing the GC safe point",
            () => new AdvanceGCSafePointRequest { Target = target, HasResolvedKeyspaces = true },
            cancellationToken
        );
}

/// <param name="TxnSafePoint">Transactions and snapshots cannot read below this timestamp.</param>
/// <param name="GcSafePoint">Stores may remove the versions that only reads below this timestamp would need.</param>
/// <param name="Barriers">
/// The barriers that have not expired, lowest timestamp first. If a barrier blocks the safe points, it is the first
/// one.
/// </param>
/// <param name="LifeTime">
/// How long old versions stay readable. Null: PD does not advance the safe points on its own.
/// </param>
/// <param name="Problem">Why the last run did not finish; empty if it did.</param>
internal sealed record GcStatus(
    ulong TxnSafePoint,
    ulong GcSafePoint,
    IReadOnlyList<GCBarrierInfo> Barriers,
    TimeSpan? LifeTime,
    TimeSpan RunInterval,
    string Problem
);
