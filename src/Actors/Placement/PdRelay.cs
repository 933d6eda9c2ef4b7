using Akka.Actor;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The actor <c>/user/tikv/pd/relay</c>. Passes on the requests of nodes that can't reach PD's node. PD can't reach
/// them either, so a child stands in for each sender, and passes the responses back.
/// </summary>
internal sealed class PdRelay : UntypedActor
{
    public const string Name = "relay";

    private sealed record Ended(IActorRef Caller);

    private readonly Dictionary<IActorRef, IActorRef> _returnPaths = [];

    protected override void OnReceive(object message)
    {
        if (message is Ended ended)
        {
            _returnPaths.Remove(ended.Caller);
            return;
        }

        var caller = Sender;
        if (!_returnPaths.TryGetValue(caller, out var returnPath))
        {
            returnPath = Context.WatchWith(Context.ActorOf(Props.Create<ReturnPath>(caller)), new Ended(caller));
            _returnPaths.Add(caller, returnPath);
        }

        Context.Parent.Tell(message, returnPath);
    }

    private sealed class ReturnPath(IActorRef caller) : UntypedActor
    {
        private static readonly TimeSpan _idleTimeout = TimeSpan.FromMinutes(1);

        /// <summary>The temporary actor of an <c>Ask</c> takes only one response.</summary>
        private bool IsAsk => caller.Path.Elements is ["temp", ..];

        protected override void PreStart() => SetReceiveTimeout(_idleTimeout);

        protected override void OnReceive(object message)
        {
            if (message is not ReceiveTimeout)
                caller.Forward(message);
            if (message is ReceiveTimeout || IsAsk)
                Context.Stop(Self);
        }
    }
}
