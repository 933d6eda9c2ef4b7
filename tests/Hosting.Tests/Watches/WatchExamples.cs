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
        public Settings(string node, IActorRef listener)
        {
            var subscription = WatchRequests.Prefix("setting:");
            subscription.CurrentValues = true;
            TikvActorProtocol.Get(Context.System).Watches(node).Tell(subscription);
            Receive<ChangeBatch>(batch =>
            {
                foreach (var change in batch.Updates.SelectMany(update => update.Changes))
                    listener.Tell(change);
                Sender.Tell(WatchRequests.Next(batch));
            });
            Receive<SubscriptionEnded>(ended => listener.Tell(ended));
        }
    }
    // end
}
