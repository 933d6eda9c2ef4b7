using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Net;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Hosting;
using Akka.Cluster.Hosting.SBR;
using Akka.Hosting;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Akka.Remote.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Node.Web;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>
/// Tests an application of Akka.Hosting that has its own cluster, serializers and journal, and embeds a node.
/// </summary>
[Trait("Tier", "Full")]
public sealed class AkkaApplicationTests : IDisposable
{
    private const string Hocon = """
        akka.loglevel = ERROR
        akka.extensions = ["Akka.Cluster.Tools.PublishSubscribe.DistributedPubSubExtensionProvider, Akka.Cluster.Tools"]
        akka.actor {
          serializers.hyperion = "Akka.Serialization.HyperionSerializer, Akka.Serialization.Hyperion"
          serialization-bindings { "TiKvActors.Hosting.Tests.Applications.AkkaApplicationTests+Payment, Hosting.Tests" = hyperion }
        }
        akka.persistence.journal {
          plugin = akka.persistence.journal.shop
          shop.class = "TiKvActors.Hosting.Tests.Applications.AkkaApplicationTests+ShopJournal, Hosting.Tests"
        }
        """;

    private readonly TestApplication _application = new();

    public void Dispose() => _application.Dispose();

    [Fact]
    public async Task Application_with_its_own_cluster_serializers_and_journal_does_not_change_when_it_embeds_a_node()
    {
        var without = await RunShopAsync(_ => { }, _ => { });
        Assert.Contains("Order by NewtonSoftJsonSerializer: 1", without);
        Assert.Contains("Payment by HyperionSerializer: 2", without);
        Assert.Contains("journal: ledger Order #sales, ledger Payment #sales", without);
        Assert.Contains("resolver: keep-oldest", without);
        Assert.Contains("own extension: True", without);

        Assert.Equal(without, await RunShopAsync(_ => { }, akka => akka.WithTikv(_application.Place), UseNodeAsync));
        Assert.Equal(
            without,
            await RunShopAsync(services => services.AddTikvNode(_application.Place), _ => { }, UseNodeAsync)
        );

        static async Task UseNodeAsync(IHost host)
        {
            var tikv = host.Services.GetRequiredService<ActorSystem>().GetTikv();
            await tikv.Client.Raw.PutAsync("key", "value");
            await tikv.ReadyAsync().WaitAsync(TestApplication.Timeout);
            Assert.Single(AkkaCluster.Get(tikv.System).State.Members);
            var checks = (await TestApplication.CheckHealthAsync(host)).Entries;
            Assert.Equal(
                (HealthStatus.Healthy, HealthStatus.Healthy),
                (checks["tikv-node"].Status, checks["tikv"].Status)
            );
        }
    }

    [Fact]
    public async Task Actors_that_were_added_before_the_node_use_the_client_from_their_start_to_their_stop()
    {
        void Add(AkkaConfigurationBuilder akka) =>
            akka.WithActors(
                    async (system, _) =>
                    {
                        var raw = system.GetTikv().Client.Raw;
                        await raw.PutAsync("diary", $"{await raw.GetStringAsync("diary")}start;");
                        CoordinatedShutdown
                            .Get(system)
                            .AddTask(CoordinatedShutdown.PhaseBeforeActorSystemTerminate, "diary", async () =>
                            {
                                await raw.PutAsync("diary", $"{await raw.GetStringAsync("diary")}stop;");
                                return Akka.Done.Instance;
                            });
                    }
                )
                .WithTikv(_application.Place);

        foreach (var expected in new[] { "start;", "start;stop;start;" })
        {
            using var host = _application.Build(services => services.AddAkka("shop", Add));
            await host.StartAsync();
            var tikv = host.Services.GetRequiredService<ActorSystem>().GetTikv();
            Assert.Equal(expected, await tikv.Client.Raw.GetStringAsync("diary"));
            await host.StopAsync();
            Assert.True(tikv.System.WhenTerminated.IsCompleted);
        }
    }

    [Fact]
    public async Task Actor_that_was_added_before_the_node_learns_why_the_node_does_not_start()
    {
        using var squatter = new TcpListener(IPAddress.Loopback, 20160 + _application.PortOffset);
        squatter.Start();
        using var host = _application.Build(services =>
            services.AddAkka("shop", akka =>
                akka.WithActors((system, _) => system.GetTikv().Client.Raw.PutAsync("key", "value"))
                    .WithTikv(_application.Place)
            )
        );
        var failure = await Assert.ThrowsAsync<ConnectionFailedException>(() => host.StartAsync());
        Assert.IsType<PortInUseException>(failure.InnerException);
    }

    /// <summary>Runs a shop of two members. The first one has the ledger, and gets the additions.</summary>
    /// <returns>Everything that the shop can observe of itself.</returns>
    private async Task<List<string>> RunShopAsync(
        Action<IServiceCollection> addServices,
        Action<AkkaConfigurationBuilder> addToAkka,
        Func<IHost, Task>? meanwhile = null
    )
    {
        ShopJournal.Events.Clear();
        var port = 2552 + _application.PortOffset;
        var seed = $"akka.tcp://shop@127.0.0.1:{port}";
        AkkaConfigurationBuilder Shop(AkkaConfigurationBuilder akka, int own) =>
            akka.AddHocon(Hocon, HoconAddMode.Prepend)
                .WithRemoting("127.0.0.1", own)
                .WithClustering(
                    new ClusterOptions
                    {
                        SeedNodes = [seed],
                        Roles = ["shop"],
                        SplitBrainResolver = new KeepOldestOption(),
                    }
                );
        using var first = _application.Build(services =>
            addServices(
                services.AddAkka("shop", akka =>
                    addToAkka(
                        Shop(akka, port)
                            .WithActors((system, _) => system.ActorOf(Props.Create(() => new Ledger()), "ledger"))
                    )
                )
            )
        );
        using var second = _application.Build(services => services.AddAkka("shop", akka => Shop(akka, port + 1)));
        await first.StartAsync();
        await second.StartAsync();
        await (meanwhile?.Invoke(first) ?? Task.CompletedTask);

        var system = first.Services.GetRequiredService<ActorSystem>();
        var other = second.Services.GetRequiredService<ActorSystem>();
        var cluster = AkkaCluster.Get(system);
        await Eventually.TrueAsync(
            () => cluster.State.Members.Count(m => m.Status == MemberStatus.Up) == 2,
            "the shop has two members"
        );
        List<string> seen = [];
        foreach (var message in new object[] { new Order("pear", 3), new Payment(4.5m) })
        {
            var response = await other
                .ActorSelection($"{seed}/user/ledger")
                .Ask<Booked>(message, TestApplication.Timeout);
            Assert.Equal(message.ToString(), response.What);
            seen.Add(
                $"{message.GetType().Name} by {system.Serialization.FindSerializerFor(message).GetType().Name}: "
                    + $"{response.Number}"
            );
        }

        seen.Add($"journal: {string.Join(", ", ShopJournal.Events)}");
        seen.Add($"resolver: {system.Settings.Config.GetString("akka.cluster.split-brain-resolver.active-strategy")}");
        seen.AddRange(cluster.State.Members.Select(m => $"{m.Address} {string.Join(',', m.Roles)}"));
        seen.Add($"own extension: {system.HasExtension<Akka.Cluster.Tools.PublishSubscribe.DistributedPubSub>()}");
        // WithTikv adds the extension that delays shards.
        var settings = system.Settings.Config.Root.ToString().Split('\n').Select(line => line.Trim());
        seen.AddRange(settings.Where(line => !line.StartsWith("extensions :")).Order(StringComparer.Ordinal));
        await second.StopAsync();
        await first.StopAsync();
        return seen;
    }

    public sealed record Order(string Item, int Count);

    public sealed record Payment(decimal Amount);

    public sealed record Booked(string What, long Number);

    public sealed class ShopJournal : MemoryJournal
    {
        public static ConcurrentQueue<string> Events { get; } = new();

        protected override Task<IImmutableList<Exception>> WriteMessagesAsync(
            IEnumerable<AtomicWrite> messages,
            CancellationToken cancellationToken
        )
        {
            List<AtomicWrite> writes = [.. messages];
            foreach (var written in writes.SelectMany(write => (IEnumerable<IPersistentRepresentation>)write.Payload))
            {
                var tagged = (Tagged)written.Payload;
                Events.Enqueue($"{written.PersistenceId} {tagged.Payload.GetType().Name} #{tagged.Tags.Single()}");
            }

            return base.WriteMessagesAsync(writes, cancellationToken);
        }
    }

    private sealed class Ledger : ReceivePersistentActor
    {
        public Ledger() =>
            Command<object>(message =>
                Persist(new Tagged(message, ["sales"]), _ =>
                    Sender.Tell(new Booked(message.ToString()!, LastSequenceNr))
                )
            );

        public override string PersistenceId => "ledger";
    }
}
