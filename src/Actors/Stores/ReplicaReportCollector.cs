using Akka.Actor;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Collects the reports for a <see cref="ReplicaAvailability"/>: a store asks all stores, and each of them asks its
/// peers.
/// </summary>
internal static class ReplicaReportCollector
{
    /// <summary>Asks a supervisor for the <see cref="ReplicaAvailability"/> of its own replicas.</summary>
    public sealed record Start;

    /// <summary>Tells a supervisor whether to answer replica checks as if its node were stopping already.</summary>
    public sealed record StopReservation(bool IsReserved);

    // Each timeout must cover the one before it.
    private static readonly TimeSpan _peerTimeout = TimeSpan.FromSeconds(1.5);
    private static readonly TimeSpan _storeTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan _reportTimeout = TimeSpan.FromSeconds(2.5);

    /// <summary>Checks the replicas of a node's store and of its meta group member, if it has them.</summary>
    public static Task<ReplicaAvailability[]> OfAsync(List<IActorRef> supervisors) =>
        Task.WhenAll(
            supervisors.Select(async supervisor =>
                await supervisor.TryAskAsync<ReplicaAvailability>(new Start(), _reportTimeout).ConfigureAwait(false)
                ?? new ReplicaAvailability(0, [])
            )
        );

    /// <summary>Reserves the stop of a node if it is safe to stop.</summary>
    /// <returns>Why the node should wait; empty if its stop is reserved.</returns>
    public static async Task<IReadOnlyList<string>> TryReserveStopAsync(List<IActorRef> supervisors)
    {
        // A node that has to wait anyway reserves nothing, because that would keep other nodes waiting, too.
        if (await StopDelayReasonsAsync().ConfigureAwait(false) is { Count: > 0 } before)
            return before;

        // Reserve before the second replica check. If two nodes reserve concurrently, at least one of them sees the
        // other's reservation.
        Reserve(true);
        var reasons = await StopDelayReasonsAsync().ConfigureAwait(false);
        Reserve(reasons.Count == 0);
        return reasons;

        void Reserve(bool isReserved) =>
            supervisors.ForEach(supervisor => supervisor.Tell(new StopReservation(isReserved)));

        async Task<List<string>> StopDelayReasonsAsync() =>
            [
                .. (await OfAsync(supervisors).ConfigureAwait(false))
                    .SelectMany(availability => availability.StopDelayReasons())
                    .Distinct(),
            ];
    }

    /// <summary>Asks this store, and all others that it knows and can reach.</summary>
    public static async Task<ReplicaAvailability> AskStoresAsync(
        OwnerActorContext host,
        ulong storeId,
        IReadOnlyDictionary<ulong, string> addresses
    )
    {
        var request = new ReplicaReportsRequest { StoreId = storeId };
        var asked = addresses
            .Select(store => AskStoreAsync(store.Key, store.Value))
            .Append(host.Self.TryAskAsync<ReplicaReportsResponse>(request, _storeTimeout));
        return new ReplicaAvailability(
            storeId,
            [.. (await Task.WhenAll(asked).ConfigureAwait(false)).OfType<ReplicaReportsResponse>()]
        );

        async Task<ReplicaReportsResponse?> AskStoreAsync(ulong id, string address)
        {
            if (NodeConnections.Get(host.System).LossOf(address) is not { } loss)
                return null;
            var response = await host.At(address)
                .TryAskAsync<ReplicaReportsResponse>(request, _storeTimeout, loss)
                .ConfigureAwait(false);
            // Another store may have got the address.
            return response?.StoreId == id ? response : null;
        }
    }

    /// <summary>Responds to a replica check with the reports of a store's peers.</summary>
    public static async Task<ReplicaReportsResponse> AskPeersAsync(
        ReplicaReportsRequest request,
        StoreContext store,
        IReadOnlyList<IActorRef> peers,
        bool isStopping
    )
    {
        var reports = await Task.WhenAll(peers.Select(peer => peer.TryAskAsync<ReplicaReport>(request, _peerTimeout)))
            .ConfigureAwait(false);
        var wanted = reports
            .OfType<ReplicaReport>()
            .Where(r => store.StoreId == request.StoreId || r.Peers.Any(p => p.StoreId == request.StoreId));
        return new ReplicaReportsResponse
        {
            StoreId = store.StoreId,
            Replicas = { wanted },
            IsComplete = reports.All(r => r is not null),
            IsStopping = isStopping,
            IsFull = store.Resources.Space().IsFull,
        };
    }
}
