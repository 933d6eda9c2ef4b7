using Akka.Actor;
using Akka.Configuration;
using Akka.Serialization;
using Google.Protobuf;
using Google.Protobuf.WellKnownTypes;
using TiKvActors.ActorProtocol;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests;

/// <summary>An ordinary Akka.NET application that uses a cluster through TiKvActors.ActorProtocol.</summary>
[Collection<SharedPlayground>]
public sealed class ActorClientTests(SharedPlayground cluster) : IAsyncDisposable
{
    private const string WithHyperion = """
        akka.actor {
          serializers.hyperion = "Akka.Serialization.HyperionSerializer, Akka.Serialization.Hyperion"
          serialization-bindings { "System.Object" = hyperion }
        }
        """;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private readonly List<ActorSystem> _systems = [];

    public async ValueTask DisposeAsync() => await Task.WhenAll(_systems.Select(system => system.Terminate()));

    [Theory]
    [InlineData("", true)]
    [InlineData(WithHyperion, false)]
    public async Task Application_keeps_its_own_messages_while_it_uses_a_node(string settings, bool ownComesFirst)
    {
        var own = Remote(settings);
        var application = Start(
            ownComesFirst ? own.WithFallback(TikvActorProtocol.Config) : TikvActorProtocol.Config.WithFallback(own)
        );
        var service = Start(own);
        service.ActorOf(Props.Create<Echo>(), "echo");
        var echo = application.ActorSelection($"{((ExtendedActorSystem)service).Provider.DefaultAddress}/user/echo");

        var console = new StringWriter { NewLine = "\n" };
        await ActorClientExample.RunAsync(application, cluster.ActorAddress, console);
        Assert.Equal("fruit:pear = green\n", console.ToString());

        foreach (
            var message in new object[]
            {
                new Order("pear", 2),
                new StringValue { Value = "a protobuf message of its own" },
            }
        )
        {
            Assert.Equal(message, await echo.Ask(message, _timeout));
            Assert.IsType(
                service.Serialization.FindSerializerFor(message).GetType(),
                application.Serialization.FindSerializerFor(message)
            );
        }
    }

    [Fact]
    public void Configuration_only_adds_a_serializer_for_the_classes_of_the_protocol()
    {
        var config = TikvActorProtocol.Config;
        Assert.Equal(["akka"], Keys(config));
        Assert.Equal(["actor"], Keys(config.GetConfig("akka")));
        Assert.Equal(["serializers", "serialization-bindings"], Keys(config.GetConfig("akka.actor")));
        Assert.Single(Keys(config.GetConfig("akka.actor.serializers")));
        Assert.All(Keys(config.GetConfig("akka.actor.serialization-bindings")), name =>
            Assert.True(
                System.Type.GetType(name) is { IsSealed: true } type && type.Assembly == typeof(RawGetRequest).Assembly,
                name
            )
        );

        static List<string> Keys(Config section) => [.. section.AsEnumerable().Select(entry => entry.Key)];
    }

    [Fact]
    public void Mistakes_in_the_setup_are_named()
    {
        var taken = $$"""
            akka.actor.serializers.own = "{{typeof(SerializerWithTheSameId).AssemblyQualifiedName}}"
            akka.actor.serialization-bindings { "{{typeof(Order).AssemblyQualifiedName}}" = own }
            """;
        Refuses(Remote(), "TikvActorProtocol.Config");
        Refuses(TikvActorProtocol.Config, "akka.actor.provider");
        Refuses(Remote(taken).WithFallback(TikvActorProtocol.Config), "identifier 1000");
        Assert.Contains(
            "host:port",
            Assert.Throws<ArgumentException>(() => Protocol().Raw("localhost")).Message,
            StringComparison.Ordinal
        );

        void Refuses(Config config, string reason) =>
            Assert.Contains(
                reason,
                Assert.Throws<ConfigurationException>(() => TikvActorProtocol.Get(Start(config))).Message,
                StringComparison.Ordinal
            );
    }

    [Fact]
    public async Task Raw_requests_read_and_write_their_keyspace()
    {
        var kv = Protocol().Raw(cluster.ActorAddress);
        var raw = new RawRequests(keyspace: 77) { MaxResponseBytes = 3000 };
        var large = new byte[1000];
        string[] keys = [.. Enumerable.Range(1, 7).Select(n => $"by-actor:{n}")];
        var pairs = keys.Select(key => ((RequestBytes)key, (RequestBytes)large));
        Assert.Equal(new(), await kv.Ask<RawBatchPutResponse>(raw.BatchPut(pairs), _timeout));
        Assert.True((await kv.Ask<RawGetResponse>(new RawRequests().Get(keys[0]), _timeout)).NotFound);

        Assert.Equal(keys, await ScanAsync(raw.ScanPrefix("by-actor:")));
        Assert.Equal(
            Enumerable.Reverse(keys).Take(5),
            await ScanAsync(raw.ScanPrefix("by-actor:", limit: 5, reverse: true))
        );

        Assert.False((await kv.Ask<RawCASResponse>(raw.PutIfAbsent(keys[0], "new"), _timeout)).Succeed);
        Assert.True(
            (
                await kv.Ask<RawCASResponse>(raw.CompareAndSwap(keys[0], large, "new", TimeSpan.FromHours(1)), _timeout)
            ).Succeed
        );
        Assert.InRange((await kv.Ask<RawGetKeyTTLResponse>(raw.GetTtl(keys[0]), _timeout)).Ttl, 3000ul, 3601ul);
        var found = Assert.Single(
            (await kv.Ask<RawBatchGetResponse>(raw.BatchGet(keys[0], "missing"), _timeout)).Pairs
        );
        Assert.Equal((keys[0], "new"), (raw.KeyOf(found).ToStringUtf8(), found.Value.ToStringUtf8()));

        Assert.Equal(new(), await kv.Ask<RawDeleteResponse>(raw.Delete(keys[0]), _timeout));
        Assert.Equal(new(), await kv.Ask<RawBatchDeleteResponse>(raw.BatchDelete(keys[1], keys[2]), _timeout));
        Assert.Equal(new(), await kv.Ask<RawDeleteRangeResponse>(raw.DeleteRange(keys[4], default), _timeout));
        Assert.Equal([keys[3]], await ScanAsync(raw.Scan(default, default)));

        async Task<List<string>> ScanAsync(RawScanRequest? request)
        {
            List<string> read = [];
            while (request is not null)
            {
                var page = await kv.Ask<RawScanResponse>(request, _timeout);
                Assert.InRange(page.Kvs.Count, 0, 2);
                read.AddRange(page.Kvs.Select(pair => raw.KeyOf(pair).ToStringUtf8()));
                request = raw.ContinueScan(request, page);
            }

            return read;
        }
    }

    [Fact]
    public async Task Transaction_commits_after_a_refused_lock()
    {
        var txn = Protocol().Transactions(cluster.ActorAddress);
        var holder = new TxnRequests();
        var writer = new TxnRequests();
        Assert.Null((await AskAsync(holder, holder.Begin(pessimistic: true))).Error);
        Assert.Null((await AskAsync(holder, holder.Lock(["held-by-actor"]))).Error);

        Assert.Null((await AskAsync(writer, writer.Begin(pessimistic: true, placementKey: "by-actor:1"))).Error);
        var refused = await AskAsync(writer, writer.Lock(["held-by-actor"], wait: TimeSpan.Zero));
        Assert.Equal(TxnSessionError.Types.Kind.LockTimeout, refused.Error.Kind);
        Assert.Null((await AskAsync(holder, holder.Rollback())).Error);
        Assert.Null(
            (await AskAsync(writer, writer.Put(("by-actor:1", "a"), ("by-actor:2", "b"), ("by-actor:3", "c")))).Error
        );
        Assert.Null((await AskAsync(writer, writer.Insert("by-actor:4", "d"u8))).Error);
        Assert.Null((await AskAsync(writer, writer.Delete("by-actor:2"))).Error);
        Assert.Null((await AskAsync(writer, writer.KeepAlive())).Error);
        Assert.Equal("acd", await ScanAsync(writer.ScanPrefix("by-actor:", pageSize: 2)));
        Assert.Equal("dca", await ScanAsync(writer.ScanPrefix("by-actor:", pageSize: 2, reverse: true)));

        var commit = (TxnCommitResponse)await AskAsync(writer, writer.Commit());
        Assert.Null(commit.Error);
        Assert.NotEqual(0ul, commit.CommitTimestamp);
        Assert.Equal(
            commit.CommitTimestamp,
            (await txn.Ask<TxnOutcomeResponse>(writer.Outcome(), _timeout)).CommitTimestamp
        );

        async Task<ITxnSessionResponse> AskAsync(TxnRequests requests, IMessage request)
        {
            var response = await txn.Ask<ITxnSessionResponse>(request, _timeout);
            Assert.True(requests.Observe(response));
            return response;
        }

        async Task<string> ScanAsync(TxnScanRequest? request)
        {
            var values = "";
            while (request is not null)
            {
                var page = (TxnScanResponse)await AskAsync(writer, request);
                values += string.Concat(page.Values.Select(pair => pair.Value.ToStringUtf8()));
                request = writer.ContinueScan(request, page);
            }

            return values;
        }
    }

    /// <summary>Listens on all addresses without TLS, which a node would refuse.</summary>
    private static Config Remote(string more = "") =>
        ConfigurationFactory.ParseString(
            $$"""
            akka {
              loglevel = ERROR
              actor.provider = remote
              remote.dot-netty.tcp { hostname = "0.0.0.0", public-hostname = "127.0.0.1", port = 0 }
            }
            {{more}}
            """
        );

    private TikvActorProtocol Protocol() =>
        TikvActorProtocol.Get(Start(Remote().WithFallback(TikvActorProtocol.Config)));

    private ActorSystem Start(Config config)
    {
        _systems.Add(ActorSystem.Create("shop", config));
        return _systems[^1];
    }

    public sealed record Order(string Item, int Count);

    private sealed class SerializerWithTheSameId(ExtendedActorSystem system) : NewtonSoftJsonSerializer(system)
    {
        public override int Identifier => 1000;
    }

    private sealed class Echo : ReceiveActor
    {
        public Echo() => ReceiveAny(message => Sender.Tell(message));
    }
}
