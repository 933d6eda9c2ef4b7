using Akka.Actor;
using Akka.Pattern;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Placement;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>Starts PD on nodes with a meta group, and sends requests to it.</summary>
internal static class PdNodes
{
    private static readonly TimeSpan _attempt = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Starts the nodes with idle singletons, so that the test decides where and when PD runs. It can then run two PDs
    /// concurrently, as the singleton does only during a partition.
    /// </summary>
    public static void StartWithoutPd(this TestCluster cluster)
    {
        foreach (var node in cluster.Nodes)
        {
            node.HoldsBackPd = true;
            // A new actor system would lack the test's PD.
            node.RestartsItself = false;
        }

        cluster.Start();
    }

    /// <returns>PD's supervisor.</returns>
    public static IActorRef StartPd(this TestNode node)
    {
        var settings = node.Tikv.Settings;
        var config = settings.Pd.Config with { Address = node.Tikv.Address };
        return node.System.ActorOf(Pd.Props(settings.Pd with { Config = config }));
    }

    /// <summary>
    /// Sends a request until PD serves and answers it. PD may execute the request more than once, so a repetition must
    /// do no harm.
    /// </summary>
    public static Task<T> AskPdAsync<T>(this ICanTell pd, IPdRequest request)
        where T : class, IPdResponse =>
        Eventually.NotNullAsync(
            async () =>
            {
                try
                {
                    var response = await pd.Ask<T>(request, _attempt);
                    return response.Header.Error?.Type == ErrorType.NotBootstrapped ? null : response;
                }
                catch (AskTimeoutException)
                {
                    return null;
                }
            },
            $"PD responds to {request.Descriptor.Name}"
        );

    /// <summary>Returns the cluster id as soon as PD serves.</summary>
    public static async Task<ulong> ClusterIdAsync(this ICanTell pd) =>
        (
            await pd.AskPdAsync<GetClusterIdentityResponse>(
                new GetClusterIdentityRequest { Header = new RequestHeader() }
            )
        )
            .Header
            .ClusterId;

    public static async Task<ulong> AllocateIdAsync(this ICanTell pd, ulong cluster)
    {
        var request = new AllocIDRequest
        {
            Header = new RequestHeader { ClusterId = cluster },
            Count = 1,
        };
        var response = await pd.AskPdAsync<AllocIDResponse>(request);
        Assert.Null(response.Header.Error);
        return response.Id;
    }

    public static async Task RegisterAsync(this ICanTell pd, ulong cluster, ulong store)
    {
        var request = new PutStoreRequest
        {
            Header = new RequestHeader { ClusterId = cluster },
            Store = new Protocol.Metapb.Store { Id = store, Address = $"host:{store}" },
        };
        Assert.Null((await pd.AskPdAsync<PutStoreResponse>(request)).Header.Error);
    }

    public static async Task<List<ulong>> StoresAsync(this ICanTell pd, ulong cluster)
    {
        var request = new GetAllStoresRequest { Header = new RequestHeader { ClusterId = cluster } };
        return [.. (await pd.AskPdAsync<GetAllStoresResponse>(request)).Stores.Select(s => s.Id)];
    }

    /// <summary>Returns the PD actor that a supervisor has started, as soon as there is one.</summary>
    public static Task<IActorRef> IncarnationAsync(this IActorRef supervisor) =>
        Eventually.NotNullAsync(
            async () =>
            {
                var child = await supervisor.Ask<BackoffSupervisor.CurrentChild>(
                    BackoffSupervisor.GetCurrentChild.Instance,
                    _attempt
                );
                return child.Ref.IsNobody() ? null : child.Ref;
            },
            "PD begins"
        );

    /// <summary>Reads from a member the sequence number of PD's last event.</summary>
    public static async Task<long> LastPdEventAsync(this TestNode node)
    {
        var read = new MetaQuery.Types.ReadHighestSequenceNr { PersistenceId = PdSettings.PersistenceId };
        var reply = await MetaClient
            .Get(node.System)
            .QueryAsync(PdSettings.PersistenceId, new MetaQuery { ReadHighestSequenceNr = read });
        return reply.HighestSequenceNr;
    }

    /// <summary>Reads from a member the events that PD has persisted in the meta group.</summary>
    public static async Task<List<IMessage>> PdEventsAsync(this TestNode node)
    {
        var read = new MetaQuery.Types.ReadEvents
        {
            PersistenceId = PdSettings.PersistenceId,
            FromSequenceNr = 1,
            ToSequenceNr = long.MaxValue,
            MaxEvents = long.MaxValue,
            MaxBytes = 1 << 20,
        };
        var reply = await MetaClient
            .Get(node.System)
            .QueryAsync(PdSettings.PersistenceId, new MetaQuery { ReadEvents = read });
        Assert.False(reply.More);
        var codec = new PayloadCodec((ExtendedActorSystem)node.System);
        return
        [
            .. reply.Events.Select(e => (IMessage)codec.Decode(e.Payload.Memory, e.SerializerId, e.SerializerManifest)),
        ];
    }
}
