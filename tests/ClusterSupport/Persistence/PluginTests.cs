using System.Collections.Concurrent;
using System.Reflection;
using System.Threading.Channels;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.ClusterSupport.Persistence;

/// <summary>
/// The base of the tests of persistence plugins. They send the plugin's messages directly, without a persistent actor,
/// so they see every response. They check what Akka.Persistence's own test kit (TCK) demands of every plugin.
/// </summary>
public abstract class PluginTests : IAsyncDisposable
{
    protected static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    private static readonly ConcurrentDictionary<(Type Plugin, MethodInfo Assertions), bool> _reopened = [];

    /// <summary>One message of each kind that actors of this project persist.</summary>
    public static TheoryData<string> Payloads => [.. Samples.Keys];

    protected static IReadOnlyDictionary<string, IMessage> Samples { get; } =
        new Dictionary<string, IMessage>
        {
            ["jRA"] = Event("command"),
            ["jRT"] = new RaftTruncated
            {
                HardState = new HardState
                {
                    Term = 3,
                    Vote = 4,
                    Commit = 5,
                },
                Index = 6,
                Term = 3,
            },
            ["dCI"] = new ClusterIdentityDecided { ClusterId = 77, ApiVersion = APIVersion.V1Ttl },
            ["dIW"] = new IdWindowExtended { End = 2000 },
            ["dST"] = new StoreTableChanged
            {
                Store = new Store { Id = 1, Address = "127.0.0.1:2551" },
            },
            ["dCB"] = new ClusterBootstrapped { FirstRegion = RegionOf(2, "", "") },
            ["dRT"] = new RegionTableChanged
            {
                Regions = { RegionOf(2, "", "m"), RegionOf(4, "m", "") },
                RemovedRegionIds = { 9 },
            },
            ["dPS"] = new PlacementSnapshot
            {
                Identity = new ClusterIdentityDecided { ClusterId = 77 },
                IdWindowEnd = 2000,
                Regions = { RegionOf(2, "", "") },
            },
        };

    /// <summary>The persistence id of this test. It is unique, because several tests may share a store.</summary>
    protected string Id { get; } = $"region/{Guid.NewGuid()}/2";

    protected abstract ActorSystem System { get; }

    public virtual ValueTask DisposeAsync() => ValueTask.CompletedTask;

    /// <summary>
    /// Stops the actor system, closes and reopens the storage of the plugin, and starts a new actor system.
    /// </summary>
    protected abstract Task ReopenAsync();

    /// <summary>
    /// Runs assertions twice: now, and after the storage was closed and reopened. That restarts a node, so the default
    /// tier does it only for the first case of a theory.
    /// </summary>
    protected async Task HoldsAlsoAfterReopening(Func<Task> assertions)
    {
        await assertions();
        var isFirstCase = _reopened.TryAdd((GetType(), assertions.Method), true);
        if (!isFirstCase && !Tier.IsFull)
            return;
        await ReopenAsync();
        await assertions();
    }

    private protected static RaftAdvanced Event(string text) =>
        new()
        {
            HardState = new HardState { Term = 1 },
            Entries =
            {
                new Entry
                {
                    Index = 6,
                    Term = 1,
                    Data = ByteString.CopyFromUtf8(text),
                },
            },
        };

    private static Region RegionOf(ulong id, string start, string end) =>
        new()
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            Peers =
            {
                new Peer { Id = id + 1, StoreId = 1 },
            },
        };

    /// <summary>Receives the responses of a plugin, in order.</summary>
    protected sealed class Listener : ReceiveActor
    {
        public Listener(ChannelWriter<object> received) => ReceiveAny(message => received.TryWrite(message));

        public static (IActorRef Actor, ChannelReader<object> Received) Start(IActorRefFactory system)
        {
            var received = Channel.CreateUnbounded<object>();
            return (system.ActorOf(Props.Create(() => new Listener(received.Writer))), received.Reader);
        }
    }
}
