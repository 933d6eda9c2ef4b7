using Akka.Actor;
using TiKvActors.ActorProtocol;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.Watches;

/// <summary>The examples of docs/coding/watch.md.</summary>
internal static class WatchExamples
{
    public static async Task RunAsync(TikvClient tikv, TextWriter console, CancellationToken cancellationToken)
    {
        // begin
        var options = new WatchOptions { CurrentValues = true };
        await foreach (var update in tikv.WatchAsync(KeyRange.Prefix("setting:"), options, cancellationToken))
        {
            foreach (var change in update.Changes)
                console.WriteLine($"{change.Kind} {change.Key} = {change.Value}");
        }
        // end
    }

    // begin
    public sealed class Settings : ReceiveActor
    {
        private readonly SubscribeRequest _subscription = WatchRequests.Prefix("setting:");
        private readonly ActorSelection _node;

        public Settings(string node, IActorRef listener)
        {
            _node = TikvActorProtocol.Get(Context.System).Watches(node);
            _subscription.CurrentValues = true;
            _node.Tell(_subscription);
            Receive<ChangeBatch>(batch =>
            {
                foreach (var change in batch.Updates.SelectMany(update => update.Changes))
                    listener.Tell(change);
                _node.Tell(WatchRequests.Next(batch));
            });
            Receive<SubscriptionEnded>(ended => listener.Tell(ended));
        }

        protected override void PostStop() => _node.Tell(new UnsubscribeRequest { Id = _subscription.Id });
    }
    // end
}
