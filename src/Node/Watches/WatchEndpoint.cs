using Akka.Actor;
using TiKvActors.Actors.Network;
using TiKvActors.Client;
using TiKvActors.Protocol;
using Reason = TiKvActors.Protocol.SubscriptionEnded.Types.Reason;

namespace TiKvActors.Node.Watches;

/// <summary>
/// The endpoint <c>/user/tikv/watch</c>. Runs a watch of the client library for each subscription, until its subscriber
/// unsubscribes, stops asking for batches, or stops on a member of the cluster.
/// </summary>
/// <param name="createClient">Creates a client of a keyspace.</param>
/// <param name="maxMessageBytes">The size of the largest message that this node can send.</param>
internal sealed class WatchEndpoint(Func<string?, TikvClient> createClient, long maxMessageBytes) : UntypedActor
{
    public const string Name = "watch";

    private const int MaxSubscriptions = 10_000;
    private const int MaxIdLength = 128;

    private sealed record Ended(IActorRef Subscriber, SubscribeRequest Request, SubscriptionEnded Notice);

    private readonly Dictionary<IActorRef, Dictionary<string, ActorWatch>> _bySubscriber = [];
    private readonly Dictionary<string, (TikvClient Client, int Users)> _clients = [];

    public static Props Props(Func<string?, TikvClient> createClient, long maxMessageBytes) =>
        Akka.Actor.Props.Create(() => new WatchEndpoint(createClient, maxMessageBytes));

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case SubscribeRequest request:
                Subscribe(request.Clone());
                break;
            case NextChangesRequest next:
                FindOrRefuse(next.Id)?.Acknowledge(next.Number);
                break;
            case UnsubscribeRequest request:
                FindOrRefuse(request.Id)?.Stop();
                break;
            case Terminated { ActorRef: var subscriber }:
                foreach (var (_, watch) in _bySubscriber.GetValueOrDefault(subscriber) ?? [])
                    watch.Stop();
                break;
            case Ended ended:
                End(ended);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    protected override void PostStop()
    {
        foreach (var (subscriber, watches) in _bySubscriber)
        {
            foreach (var (id, watch) in watches)
            {
                watch.Stop();
                subscriber.Tell(Notice(id, Reason.Interrupted, "the node is stopping"));
            }
        }

        foreach (var (client, _) in _clients.Values)
            _ = client.DisposeAsync().AsTask();
    }

    private void Subscribe(SubscribeRequest request)
    {
        var subscriber = Sender;
        var self = Self;
        var id = request.Id;
        if (_bySubscriber.GetValueOrDefault(subscriber)?.ContainsKey(id) == true)
            return;
        try
        {
            if (id.Length > MaxIdLength)
                throw new InvalidRequestException($"the id has more than {MaxIdLength} characters");
            if (_clients.Values.Sum(shared => shared.Users) == MaxSubscriptions)
                throw new ServerIsBusyException($"this node already runs {MaxSubscriptions} watches for actors");
            var (client, users) = _clients.GetValueOrDefault(request.Keyspace);
            client ??= createClient(request.Keyspace.Length > 0 ? request.Keyspace : null);
            _clients[request.Keyspace] = (client, users + 1);

            var watch = new ActorWatch(request, maxMessageBytes, batch => subscriber.Tell(batch, self));
            if (Context.System.IsInCluster(subscriber))
                Context.Watch(subscriber);
            _bySubscriber.TryAdd(subscriber, []);
            _bySubscriber[subscriber].Add(id, watch);
            Task.Run(() => watch.RunAsync(client))
                .PipeTo(Self, failure: e => new Ended(subscriber, request, NoticeOf(id, e)));
        }
        catch (TikvException e)
        {
            subscriber.Tell(NoticeOf(id, e));
        }
    }

    private void End(Ended ended)
    {
        var (subscriber, request, notice) = ended;
        subscriber.Tell(notice);
        _bySubscriber[subscriber].Remove(request.Id);
        if (_bySubscriber[subscriber].Count == 0)
            _bySubscriber.Remove(Context.Unwatch(subscriber));
        _clients.Remove(request.Keyspace, out var shared);
        if (shared.Users > 1)
            _clients.Add(request.Keyspace, (shared.Client, shared.Users - 1));
        else
            _ = shared.Client.DisposeAsync().AsTask();
    }

    private ActorWatch? FindOrRefuse(string id)
    {
        var watch = _bySubscriber.GetValueOrDefault(Sender)?.GetValueOrDefault(id);
        if (watch is null)
            Sender.Tell(Notice(id, Reason.Interrupted, "this node has no such watch of the sender"));
        return watch;
    }

    private static SubscriptionEnded NoticeOf(string id, Exception failure) =>
        failure switch
        {
            OperationCanceledException => Notice(id, Reason.Unsubscribed, ""),
            HistoryLostException or SnapshotTooOldException => Notice(id, Reason.HistoryLost, failure.Message),
            InvalidRequestException or FormatException => Notice(id, Reason.Invalid, failure.Message),
            _ => Notice(id, Reason.Interrupted, failure.Message),
        };

    private static SubscriptionEnded Notice(string id, Reason reason, string message) =>
        new()
        {
            Id = id,
            Reason = reason,
            Message = message,
        };
}
