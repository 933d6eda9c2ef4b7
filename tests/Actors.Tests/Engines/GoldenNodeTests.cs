using System.Text;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Tests.Engines;

/// <summary>
/// Starts a node on a directory that a released version left behind after a crash. <c>GoldenDirectory</c> in
/// tests/Actors.Tests describes the contents. The tests there also read the directory record by record.
/// </summary>
public sealed class GoldenNodeTests
{
    [Theory]
    [InlineData("v1", "v1-api-v1")]
    [InlineData("v1ttl", "v1-api-v1ttl")]
    [InlineData("v1", "v2-api-v1")]
    public async Task Node_starts_on_a_directory_of_an_earlier_version(string mode, string name)
    {
        await using var cluster = await TestCluster.StartAsync(1, $"tikv.pd.api-version = {mode}", c =>
        {
            TemporaryDirectory.Copy(Path.Combine(AppContext.BaseDirectory, "golden", name), c.Node(1).DataDirectory);
            GiveItAMetaGroup(c.Node(1));
            c.Node(1).HoldsBackPd = true;
        });
        var node = cluster.Node(1);
        await GivePdItsEventsAsync(node);
        await node.StopAsync();
        node.HoldsBackPd = false;
        node.Start();
        await cluster.LeaderOfAsync("a");
        Assert.Equal(1ul, node.StoreId);
        await using (var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{node.Port}"))
        {
            var client = tikv.Raw;
            Assert.Equal("first", await GetAsync(client, "a"));
            Assert.Equal(mode == "v1ttl" ? null : "second", await GetAsync(client, "b"));
            Assert.Equal("third", await GetAsync(client, "c"));
            Assert.Equal("", await GetAsync(client, "empty"));
            Assert.Equal("applied later", await GetAsync(client, "last"));
            Assert.Equal("staged", await GetAsync(client, "n"));
            Assert.Equal("staged too", await GetAsync(client, "o"));
            if (mode == "v1ttl")
                Assert.InRange(
                    (await client.GetTtlAsync(Bytes("c")))!.Value.Remaining!.Value,
                    TimeSpan.FromDays(365),
                    TimeSpan.MaxValue
                );
            await client.PutAsync(Bytes("d"), Bytes("new"));
            await client.PutAsync(Bytes("p"), Bytes("new too"));
        }

        await IsAsLeftAsync(node);
        await node.StopAsync();
        node.Start();
        await cluster.LeaderOfAsync("a");
        await using (var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{node.Port}"))
        {
            var client = tikv.Raw;
            Assert.Equal("new", await GetAsync(client, "d"));
            Assert.Equal("new too", await GetAsync(client, "p"));
            Assert.Equal("staged", await GetAsync(client, "n"));
        }

        await IsAsLeftAsync(node);
        Assert.Empty(node.Log.Of("TKA203", "TKA205", "TKA208"));
    }

    private static void GiveItAMetaGroup(TestNode node)
    {
        var members = ClusterSearch.Number([$"127.0.0.1:{node.Port}"]);
        var group = MetaAdmission.FirstConfiguration(members);
        using var engines = StoreEngines.Open(node.DataDirectory);
        engines.SetMetaMembership(new MetaAdmission(members, new MetaMembership { MemberId = 1 }).Found());
        PeerStates.WriteFirst(engines.Data, group, group.Peers[0]);
    }

    /// <summary>
    /// Copies PD's events from the node's own journal to the meta group. They are in that journal because the golden
    /// directories are older than the meta group.
    /// </summary>
    private static async Task GivePdItsEventsAsync(TestNode node)
    {
        var append = new MetaCommand.Types.AppendEvents { PersistenceId = PdSettings.PersistenceId };
        append.Events.Add(
            node.Tikv.Engines!.Journal.ReadEvents(PdSettings.PersistenceId, 1, long.MaxValue, long.MaxValue)
                .Select(e => new MetaEvent
                {
                    SequenceNr = e.SequenceNr,
                    SerializerId = e.SerializerId,
                    SerializerManifest = e.SerializerManifest,
                    Writer = e.WriterGuid,
                    Timestamp = e.Timestamp,
                    Payload = ByteString.CopyFrom(e.Payload.Span),
                })
        );
        await MetaClient
            .Get(node.System)
            .ExecuteAsync(PdSettings.PersistenceId, new MetaCommand { AppendEvents = append });
    }

    /// <summary>
    /// Checks that the node has finished the snapshot installation and the peer destruction that the crash interrupted,
    /// and that PD has kept its data.
    /// </summary>
    private static async Task IsAsLeftAsync(TestNode node)
    {
        var engines = node.Tikv.Engines!;
        await Eventually.TrueAsync(
            () => engines.Data.ReadApplyState(6) is null,
            "the destruction of region 6 is complete"
        );
        Assert.Equal(
            [PeerState.Normal, PeerState.Normal, PeerState.Tombstone, PeerState.Tombstone],
            engines.Data.ReadRegionStates().Where(s => s.Region.Id != Storage.MetaRegion.Id).Select(s => s.State)
        );
        Assert.Null(engines.Data.ReadApplyingSnapshot(4));
        using (var snapshot = engines.Data.NewSnapshot())
            Assert.Equal(0ul, snapshot.Checksum(Bytes("t"), []).TotalKvs);
        Assert.Empty(engines.Journal.ReadEvents("region/6/7", 0, long.MaxValue, long.MaxValue));

        var pd = node.System.ActorSelection("/user/tikv/pd");
        var header = new RequestHeader { ClusterId = 77 };
        var stores = await pd.Ask<GetAllStoresResponse>(
            new GetAllStoresRequest { Header = header },
            TimeSpan.FromSeconds(20)
        );
        Assert.Equal([1ul, 9ul], stores.Stores.Select(s => s.Id));
        var regions = await pd.Ask<ScanRegionsResponse>(
            new ScanRegionsRequest { Header = header },
            TimeSpan.FromSeconds(20)
        );
        Assert.Equal([2ul, 4ul, 6ul], regions.RegionMetas.Select(r => r.Id));
        var allocated = await pd.Ask<AllocIDResponse>(
            new AllocIDRequest { Header = header, Count = 1 },
            TimeSpan.FromSeconds(20)
        );
        Assert.InRange(allocated.Id, 2001ul, ulong.MaxValue);
    }

    private static async Task<string?> GetAsync(IRawClient client, string key) =>
        await client.GetAsync(Bytes(key)) is { } value ? Encoding.UTF8.GetString(value) : null;

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
