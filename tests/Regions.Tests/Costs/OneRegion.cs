using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Tests.Peers;
using TiKvActors.Regions.Transactions;

namespace TiKvActors.Regions.Tests.Costs;

/// <summary>A region with one replica, and the outcome of its last request.</summary>
internal sealed class OneRegion : IResponder
{
    /// <summary>The latest timestamp of PD.</summary>
    public const ulong IssuedTs = 5;

    private readonly RequestFactory _factory;

    public OneRegion(RequestGenerator generator, TestStore store, MonotonicClock clock)
    {
        Generator = generator;
        _factory = new RequestFactory(clock, new PdTime(clock), new Random(1));
        Cluster = new PeerCluster(
            1,
            range: new KeyRange { StartKey = generator.Start, EndKey = RegionKeys.FromTxnKey(generator.End) }
        );
        Leader = Cluster.Elect();
        Leader.Real = (store.Engines.Data, clock);
        using var batch = store.Engines.Data.NewBatch();
        batch.PutRegionState(new() { Region = Leader.Peer.Region });
        store.Engines.Data.Write(batch);
        IssueTimestamp();
    }

    public RequestGenerator Generator { get; }

    public PeerCluster Cluster { get; }

    public PeerCluster.Replica Leader { get; }

    public string? Refusal { get; private set; }

    public IRegionResponse? Response { get; private set; }

    public System.Action<IMessage>? OnResponse { get; set; }

    public void Respond(IMessage response)
    {
        Response = (IRegionResponse)response;
        OnResponse?.Invoke(response);
    }

    public RegionRequest? Create(IRegionRequest message, TimeSpan deadline, IResponder? responder = null)
    {
        message.Context ??= new Context();
        message.Context.MergeFrom(Leader.Context());
        var scope = new RequestScope(responder ?? this, APIVersion.V1, int.MaxValue, IRegionEventListener.None);
        (var request, Refusal) = _factory.Create(
            message,
            deadline,
            message is RawGetKeyTTLRequest ? scope with { Mode = APIVersion.V1Ttl } : scope
        );
        Response = null;
        return request;
    }

    public void Submit(IRegionRequest message)
    {
        if (Create(message, TimeSpan.MaxValue) is { } request)
            Cluster.Submit(Leader, request);
        IssueTimestamp();
    }

    private void IssueTimestamp()
    {
        Leader.Peer.Requests.Scheduler.TimestampIssued(Leader.Peer.Raft.Term, IssuedTs, Cluster.Now);
        Cluster.Run();
    }
}
