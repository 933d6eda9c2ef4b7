using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Admin;

internal sealed class StoreApi(ClusterConnection connection)
{
    private static readonly TimeSpan _compactionPollInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>Lists the stores, without those that were removed.</summary>
    public async Task<IReadOnlyList<Store>> ListAsync(CancellationToken cancellationToken = default)
    {
        var response = await connection
            .AskPdAsync<GetAllStoresResponse>("listing the stores", () => new GetAllStoresRequest(), cancellationToken)
            .ConfigureAwait(false);
        return response.Stores;
    }

    /// <summary>Lists the states of all stores in id order, including the removed ones.</summary>
    public async Task<IReadOnlyList<StoreStatus>> ListStatusAsync(CancellationToken cancellationToken = default)
    {
        var response = await AskForStatusAsync("listing the stores", 0, cancellationToken).ConfigureAwait(false);
        return response.Stores;
    }

    /// <returns>Null if there is no such store.</returns>
    public async Task<StoreStatus?> GetStatusAsync(ulong storeId, CancellationToken cancellationToken = default)
    {
        if (storeId == 0)
            return null;
        var response = await AskForStatusAsync($"looking up store {storeId}", storeId, cancellationToken)
            .ConfigureAwait(false);
        return response.Stores.FirstOrDefault();
    }

    /// <summary>Returns the statistics of a store since its process started.</summary>
    /// <exception cref="ConnectionFailedException">The store does not respond.</exception>
    public async Task<StoreStatistics> GetStatisticsAsync(ulong storeId, CancellationToken cancellationToken = default)
    {
        var timeout = connection.Environment.Options.AttemptTimeout;
        var call = connection.Environment.StartRead(
            $"reading the statistics of store {storeId}",
            timeout,
            cancellationToken
        );
        try
        {
            return await connection
                .Nodes.AskAsync<StoreStatistics>(call, new StoreStatisticsRequest { StoreId = storeId }, timeout)
                .ConfigureAwait(false);
        }
        catch (DeadlineExceededException e)
        {
            throw new ConnectionFailedException($"store {storeId} does not respond: {e.Message}", e);
        }
    }

    /// <summary>
    /// Removes a store: PD moves its replicas to other stores and does not let it return. The removal has only begun
    /// when this call returns; the store's status shows the progress. Repeating the call is harmless.
    /// </summary>
    /// <param name="physicallyDestroyed">
    /// True if the store will never run again. A new store may then use its address immediately. Refused while the
    /// store is alive.
    /// </param>
    public Task RemoveAsync(
        ulong storeId,
        bool physicallyDestroyed = false,
        CancellationToken cancellationToken = default
    ) =>
        connection.ChangePdAsync<RemoveStoreResponse>(
            $"removal of store {storeId}",
            () => new RemoveStoreRequest { StoreId = storeId, PhysicallyDestroyed = physicallyDestroyed },
            cancellationToken
        );

    /// <summary>Checks a removal without beginning it. Needs <see cref="ClusterVersions.Third"/>.</summary>
    /// <returns>Why the removal could begin, but not finish.</returns>
    /// <exception cref="ServerErrorException">PD would refuse the removal.</exception>
    public async Task<IReadOnlyList<string>> CheckRemovalAsync(ulong storeId, CancellationToken cancellationToken)
    {
        var request = new RemoveStoreRequest { StoreId = storeId, CheckOnly = true };
        var response = await connection
            .AskPdAsync<RemoveStoreResponse>(
                $"check of the removal of store {storeId}",
                request.Clone,
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Obstacles;
    }

    /// <summary>
    /// Cancels the removal of a store. PD then balances the stores again, so the store gets its share of the data.
    /// </summary>
    public Task CancelRemovalAsync(ulong storeId, CancellationToken cancellationToken = default) =>
        connection.ChangePdAsync<CancelStoreRemovalResponse>(
            $"cancelling the removal of store {storeId}",
            () => new CancelStoreRemovalRequest { StoreId = storeId },
            cancellationToken
        );

    /// <summary>
    /// Compacts all files of a store to drop deleted, overwritten and expired data, and waits until it is done. Stores
    /// return most of that space on their own, so this is rarely needed. The call has no timeout as long as the store
    /// responds. If it is cancelled, the store continues.
    /// </summary>
    /// <param name="progress">Receives the part that is done, from 0 to 1.</param>
    /// <exception cref="ConnectionFailedException">The store does not exist, or does not respond.</exception>
    public async Task<CompactionResult> CompactAsync(
        ulong storeId,
        IProgress<double>? progress = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentOutOfRangeException.ThrowIfZero(storeId);
        var state = await AskForCompactionAsync(storeId, number: 0, cancellationToken).ConfigureAwait(false);
        while (!state.HasEnded)
        {
            progress?.Report((double)state.StepsDone / Math.Max(1, state.Steps));
            await Task.Delay(_compactionPollInterval, connection.Environment.Time, cancellationToken)
                .ConfigureAwait(false);
            state = await AskForCompactionAsync(storeId, state.Number, cancellationToken).ConfigureAwait(false);
        }

        return state.Error.Length == 0
            ? new CompactionResult(state.BytesBefore, state.BytesNow)
            : throw new ServerErrorException($"store {storeId} was not compacted completely: {state.Error}");
    }

    /// <summary>
    /// Returns how many replicas each region should have, how many regions have fewer, and what endangers the cluster.
    /// </summary>
    public async Task<Replication> GetReplicationAsync(CancellationToken cancellationToken = default)
    {
        var response = await AskForStatusAsync("reading the number of replicas", 0, cancellationToken)
            .ConfigureAwait(false);
        return response.Replication ?? new Replication();
    }

    private async Task<CompactStoreResponse> AskForCompactionAsync(
        ulong storeId,
        ulong number,
        CancellationToken cancellationToken
    )
    {
        try
        {
            // A compaction changes no data, so its outcome is never undetermined.
            var request = new CompactStoreRequest { StoreId = storeId, Number = number };
            return await connection
                .AskNodeAsync<CompactStoreResponse>(
                    $"compaction of store {storeId}",
                    RetrySafety.Read,
                    request,
                    cancellationToken
                )
                .ConfigureAwait(false);
        }
        catch (DeadlineExceededException e)
        {
            throw new ConnectionFailedException($"store {storeId} does not respond: {e.Message}", e);
        }
    }

    private Task<GetStoreStatusResponse> AskForStatusAsync(
        string what,
        ulong storeId,
        CancellationToken cancellationToken
    ) =>
        connection.AskPdAsync<GetStoreStatusResponse>(
            what,
            () => new GetStoreStatusRequest { StoreId = storeId },
            cancellationToken
        );
}

/// <summary>The size of a store's SST files and WALs before and after a compaction.</summary>
internal readonly record struct CompactionResult(ulong BytesBefore, ulong BytesAfter);
