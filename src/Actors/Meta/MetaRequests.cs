using Akka.Actor;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Meta;

/// <summary>The caller that waits for the response to a request, and the data that is sent with the response.</summary>
/// <param name="MemberList">The member table if the caller has an older one; otherwise null.</param>
internal sealed record MetaReplyTarget(ulong Id, MetaMemberList? MemberList, IActorRef Caller, IActorRef Responder)
{
    /// <summary>Sends the response. Thread-safe.</summary>
    public void Send(MetaResponse response)
    {
        response.Id = Id;
        if (MemberList is not null)
            response.MemberList = MemberList;
        Caller.Tell(response, Responder);
    }
}

/// <summary>A command that is proposed through this node's peer. The result is sent to the caller.</summary>
internal sealed class MetaWrite(MetaReplyTarget reply, Context context, TimeSpan deadline, MetaCommand command)
    : MetaWriteRequest(context, deadline, command)
{
    public override void Complete(MetaResult result) => reply.Send(new MetaResponse { Result = result });

    public override void Fail(Error error) => reply.Send(new MetaResponse { Error = error });
}

/// <summary>A query, answered from a snapshot that is known to be linearizable.</summary>
internal sealed class MetaRead(MetaReplyTarget reply, Context context, TimeSpan deadline, MetaQuery query)
    : ReadRequest(context, deadline)
{
    public override bool IsScan => query.ReadEvents is not null;

    public override Error? CheckKeys(Region region) => null;

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock) =>
        reply.Send(new MetaResponse { QueryResult = MetaQueries.Execute(query, new MetaSnapshotView(snapshot)) });

    public override void Fail(Error error) => reply.Send(new MetaResponse { Error = error });

    public override void FailRead(string reason) => Fail(RegionErrors.Other(reason));
}

/// <summary>
/// A configuration change planned by <see cref="MetaConfChangePlanner"/>, proposed through this node's peer, which is
/// the leader.
/// </summary>
/// <param name="end">
/// Called with null if the change is applied, otherwise with the reason why it failed or its outcome is unknown.
/// May be called on any thread.
/// </param>
internal sealed class MetaConfChangeRequest(
    Context context,
    TimeSpan deadline,
    ChangePeerV2Request changes,
    Action<string?> end
) : ChangePeersRequest(context, deadline)
{
    public override ChangePeerV2Request Changes => changes;

    public override void Succeed(Region region) => end(null);

    public override void Fail(Error error) => end(error.Message);
}
