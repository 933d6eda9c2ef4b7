using Akka.Actor;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Collects the reports for a <see cref="ReplicaSurvey"/>: a store asks all stores, and each of them asks its peers.
/// </summary>
internal static class ReplicaSurveys
{
    /// <summary>Asks a supervisor for the <see cref="ReplicaSurvey"/> of its own replicas.</summary>
    public sealed class Start
    {
        public static readonly Start Instance = new();
    }

    /// <summary>Tells a supervisor whether to answer replica checks as if its node were stopping already.</summary>
    public sealed record StopReservation(bool IsReserved);

    // Each timeout must cover the one before it.
    private static readonly TimeSpan _peerTimeout = TimeSpan.FromSeconds(1.5);
    private static readonly TimeSpan _storeTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan _surveyTimeout = TimeSpan.FromSeconds(2.5);

    /// <summary>Checks the replicas of a node's store and of its meta group member, if it has them.</summary>
    public static Task<ReplicaSurvey[]> OfAsync(List<IActorRef> supervisors) =>
        Task.WhenAll(
            supervisors.Select(async supervisor =>
                await AskAsync<ReplicaSurvey>(supervisor, Start.Instance, _surveyTimeout).ConfigureAwait(false)
                ?? new ReplicaSurvey(0, [])
            )
        );

    /// <summary>Reserves the stop of a node if it is safe to stop.</summary>
    /// <returns>Why the node should wait; empty if its stop is reserved.</returns>
    public static async Task<IReadOnlyList<string>> TryReserveStopAsync(List<IActorRef> supervisors)
    {
        // A node that has to wait anyway reserves nothing, because that would keep other nodes waiting, too.
        if (await WhyWaitAsync().ConfigureAwait(false) is { Count: > 0 } before)
            return before;

        // Reserve before the second replica check. If two nodes reserve concurrently, at least one of them sees the
        // other's reservation.
        Reserve(true);
        var reasons = await WhyWaitAsync().ConfigureAwait(false);
        Reserve(reasons.Count == 0);
        return reasons;

        void Reserve(bool isReserved) =>
            supervisors.ForEach(supervisor => supervisor.Tell(new StopReservation(isReserved)));

        async Task<List<string>> WhyWaitAsync() =>
            [
                .. (await OfAsync(supervisors).ConfigureAwait(false))
                    .SelectMany(survey => survey.WhyStopShouldWait())
                    .Distinct(),
            ];
    }

    /// <summary>Asks this store, and all others that it knows and can reach.</summary>
    public static async Task<ReplicaSurvey> AskStoresAsync(
        HostActor host,
        ulong storeId,
        IReadOnlyDictionary<ulong, string> addresses
    )
    {
        var request = new ReplicaSurveyRequest { StoreId = storeId };
        var asked = addresses
            .Select(store => AskStoreAsync(store.Key, store.Value))
            .Append(AskAsync<ReplicaSurveyResponse>(host.Self, request, _storeTimeout));
        return new ReplicaSurvey(
            storeId,
            [.. (await Task.WhenAll(asked).ConfigureAwait(false)).OfType<ReplicaSurveyResponse>()]
        );

        async Task<ReplicaSurveyResponse?> AskStoreAsync(ulong id, string address)
        {
            if (NodeConnections.Get(host.System).LossOf(address) is not { } loss)
                return null;
            var answer = await AskAsync<ReplicaSurveyResponse>(host.At(address), request, _storeTimeout, loss)
                .ConfigureAwait(false);
            // Another store may have got the address.
            return answer?.StoreId == id ? answer : null;
        }
    }

    /// <summary>Responds to a replica check with the reports of a store's peers.</summary>
    public static async Task<ReplicaSurveyResponse> AskPeersAsync(
        ReplicaSurveyRequest request,
        ulong storeId,
        IReadOnlyList<IActorRef> peers,
        bool isStopping
    )
    {
        var reports = await Task.WhenAll(peers.Select(peer => AskAsync<ReplicaReport>(peer, request, _peerTimeout)))
            .ConfigureAwait(false);
        var wanted = reports
            .OfType<ReplicaReport>()
            .Where(r => storeId == request.StoreId || r.Peers.Any(p => p.StoreId == request.StoreId));
        return new ReplicaSurveyResponse
        {
            StoreId = storeId,
            Replicas = { wanted },
            IsComplete = reports.All(r => r is not null),
            IsStopping = isStopping,
        };
    }

    /// <returns>Null if there is no response in time, or the connection is lost.</returns>
    private static async Task<T?> AskAsync<T>(
        ICanTell actor,
        object request,
        TimeSpan timeout,
        CancellationToken loss = default
    )
        where T : class
    {
        try
        {
            return await actor.Ask<T>(request, timeout, loss).ConfigureAwait(false);
        }
        catch (Exception e) when (e is AskTimeoutException or OperationCanceledException)
        {
            return null;
        }
    }
}
