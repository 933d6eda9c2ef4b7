using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Connects a real <see cref="TikvClient"/> to the simulated stores and PD. Some requests are delayed, so that others
/// overtake them, and some responses are lost. The address of a store is its id.
/// </summary>
internal sealed class ClientLink(StoreCluster cluster, string name) : ITransport, IContinuationQueue
{
    private readonly TxnCaller _requests = new(cluster, name);

    public IContinuationQueue Callers => this;

    public FeedConnections Feeds => throw new NotSupportedException();

    private World World => cluster.World;

    public void AddCaller(Action resume) => World.After(TimeSpan.Zero, resume);

    public void AddSender(Action send) => World.After(TimeSpan.Zero, send);

    public Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        delivery.TryMarkSent();
        var answered = EndingWith<IRegionResponse>(attempt);
        var isSlow = !cluster.Network.IsReliable && World.Chance(0.1);
        World.After(isSlow ? World.Between(TimeSpan.Zero, cluster.Timeout * 3) : TimeSpan.Zero, async () =>
        {
            var response = await _requests.SendAsync(cluster.Store(ulong.Parse(address)), request);
            if (response is null || (!cluster.Network.IsReliable && World.Chance(0.01)))
                return;
            Count(request, response);
            answered.TrySetResult(response);
        });
        return answered.Task;
    }

    public Task<IMessage> AskAsync(
        string address,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        var answered = EndingWith<IMessage>(attempt);
        World.After(cluster.Network.Latency(), () =>
        {
            var response = AnswerOfPd(request);
            World.After(cluster.Network.Latency(), () => answered.TrySetResult(response));
        });
        return answered.Task;
    }

    public ValueTask DisposeAsync() => default;

    private static TaskCompletionSource<T> EndingWith<T>(AttemptCancellation attempt)
    {
        var answered = new TaskCompletionSource<T>();
        attempt.Token.Register(() => answered.TrySetCanceled());
        return answered;
    }

    private void Count(IMessage request, IRegionResponse response)
    {
        var situation = response switch
        {
            CheckReadsResponse { RegionError.EpochNotMatch: not null } => "a check met a changed region",
            CheckReadsResponse { Error.Conflict: not null } => "a check found a change",
            CheckReadsResponse { Error.Locked: not null } => "a check met a lock",
            CheckReadsResponse { RegionError: null, Error: null } => "a check passed",
            CommitResponse { Error.CommitTsExpired: not null } => "a commit was pushed",
            PrewriteResponse { RegionError: null, Errors: [], OnePcCommitTs: var commitTs }
                when request is PrewriteRequest { ValidatedReads: not null } => commitTs > 0
                ? "one phase validated reads"
                : "one phase could not validate reads",
            _ => null,
        };
        if (situation is not null)
            World.Coverage.Count($"serializable: {situation}");
    }

    private IMessage AnswerOfPd(IMessage request)
    {
        var header = new ResponseHeader { ClusterId = StoreCluster.ClusterId };
        switch (request)
        {
            case GetClusterIdentityRequest:
                return new GetClusterIdentityResponse { Header = header, ApiVersion = cluster.Mode };
            case GetAllStoresRequest:
                var stores = cluster.Stores.Select(s => new Protocol.Metapb.Store { Id = s.Id, Address = $"{s.Id}" });
                return new GetAllStoresResponse { Header = header, Stores = { stores } };
            case TsoRequest timestamps:
                var issued = cluster.Pd.Issue(timestamps);
                issued.Header = header;
                return issued;
            case ScanRegionsRequest scan:
                var found = Find(header, scan.StartKey);
                var regions = new ScanRegionsResponse { Header = header };
                if (found.Region is not null)
                    regions.Regions.Add(new Region { Region_ = found.Region, Leader = found.Leader });
                return regions;
            case GetRegionRequest get:
                return Find(header, get.RegionKey);
            case GetPrevRegionRequest get:
                var start = Find(header, get.RegionKey).Region?.StartKey ?? ByteString.Empty;
                var previous = cluster.Pd.Regions.All.FirstOrDefault(r => !start.IsEmpty && r.Region.EndKey == start);
                return new GetRegionResponse
                {
                    Header = header,
                    Region = previous?.Region,
                    Leader = previous?.Leader,
                };
            default:
                throw new ViolationException($"{request.Descriptor.Name} is not simulated");
        }
    }

    private GetRegionResponse Find(ResponseHeader header, ByteString regionKey)
    {
        var known = cluster.Pd.Regions.FindByKey(regionKey);
        return new GetRegionResponse
        {
            Header = header,
            Region = known?.Region,
            Leader = known?.Leader,
        };
    }
}
