using System.Threading.Channels;
using Akka.Actor;
using Akka.Dispatch.SysMsg;
using TiKvActors.ActorProtocol;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Hosting.Tests.Watches;

[Collection<SharedPlayground>]
public sealed class ActorWatchTests(SharedPlayground cluster)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(1);

    [Fact]
    public async Task Subscription_delivers_more_than_a_frame_holds_and_ends_with_its_subscriber()
    {
        await using var client = new TikvClient(cluster.Endpoint);
        using var system = ApplicationSystem.Create();
        var inbox = Inbox.Create(system);
        var props = Props.Create(() => new WatchExamples.Settings(cluster.ActorAddress, inbox.Receiver));
        await PutAsync(1, "setting:a");

        var subscriber = system.ActorOf(props);
        await ExpectAsync("setting:a");
        await PutAsync(60_000, "setting:b", "setting:c", "setting:d");
        await ExpectAsync("setting:b", "setting:c", "setting:d");
        var subscriptions = await CountAsync();
        system.Stop(subscriber);
        await Eventually.TrueAsync(async () => await CountAsync() < subscriptions, "the store ends the subscription");

        await PutAsync(200_000, "setting:a");
        system.ActorOf(props);
        Assert.Contains(
            "max_response_bytes",
            Assert.IsType<SubscriptionEnded>(await inbox.ReceiveAsync(_timeout)).Message
        );

        Task PutAsync(int bytes, params string[] keys) =>
            client.Transactions.RunAsync(async transaction =>
            {
                foreach (var key in keys)
                    await transaction.PutAsync(key, new string('v', bytes));
            });

        async Task ExpectAsync(params string[] keys)
        {
            foreach (var key in keys)
                Assert.Equal(
                    key,
                    Assert.IsType<ChangeBatch.Types.Change>(await inbox.ReceiveAsync(_timeout)).Key.ToStringUtf8()
                );
        }
    }

    [Fact]
    public async Task Quiet_subscription_gets_batches_and_its_node_does_not_watch_an_outside_subscriber()
    {
        using var system = ApplicationSystem.Create();
        var subscriber = new Subscriber((ExtendedActorSystem)system);
        var node = TikvActorProtocol.Get(system).Watches(cluster.ActorAddress);
        var subscription = WatchRequests.Prefix("quiet:");
        subscription.Raw = true;
        node.Tell(subscription, subscriber);

        ChangeBatch last;
        do
        {
            last = Assert.IsType<ChangeBatch>(
                await subscriber.Received.Reader.ReadAsync().AsTask().WaitAsync(_timeout)
            );
            node.Tell(WatchRequests.Next(last), subscriber);
        } while (last.Updates is not [{ IsPartial: true, Changes: [] }]);

        node.Tell(new UnsubscribeRequest { Id = subscription.Id }, subscriber);
    }

    [Fact]
    public async Task Example_and_console_show_a_change()
    {
        await using var client = new TikvClient(cluster.Endpoint);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        using var stop = new CancellationTokenSource();
        var printed = new StringWriter();
        var console = TextWriter.Synchronized(printed);
        var example = WatchExamples.RunAsync(client, console, stop.Token);
        await PageShowsAsync("key has changed since");

        await client.Transactions.RunAsync(transaction => transaction.PutAsync("setting:z", "<blue>"));

        await PageShowsAsync("&lt;blue&gt;");
        await Eventually.TrueAsync(IsPrinted, "the example prints the change");
        await client.Transactions.RunAsync(transaction => transaction.DeleteAsync("setting:z"));
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => example);

        Task PageShowsAsync(string text) =>
            Eventually.TrueAsync(
                async () =>
                    (
                        await http.GetStringAsync($"{cluster.Management}/watch?kind=transactional&prefix=setting:")
                    ).Contains(text),
                text
            );

        bool IsPrinted()
        {
            lock (console)
                return printed.ToString().Contains("Put setting:z = <blue>");
        }
    }

    private async Task<double> CountAsync() =>
        (await Scrape.OfAsync(cluster.Management)).Sum("tikv_watch_subscriptions");

    /// <summary>Records all messages, including the system message with which a node would watch it.</summary>
    private sealed class Subscriber : MinimalActorRef
    {
        public Subscriber(ExtendedActorSystem system)
        {
            Provider = system.Provider;
            Path = Provider.TempPath();
            Provider.RegisterTempActor(this, Path);
        }

        public Channel<object> Received { get; } = Channel.CreateUnbounded<object>();

        public override ActorPath Path { get; }

        public override IActorRefProvider Provider { get; }

        public override void SendSystemMessage(ISystemMessage message) => Received.Writer.TryWrite(message);

        protected override void TellInternal(object message, IActorRef sender) => Received.Writer.TryWrite(message);
    }
}
