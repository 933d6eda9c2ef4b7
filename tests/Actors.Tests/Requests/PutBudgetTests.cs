using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Kvrpcpb;
using Xunit.Abstractions;

namespace TiKvActors.Actors.Tests.Requests;

/// <summary>
/// What one put of one client costs in a cluster of three nodes: see "The budget of a put" in
/// docs/internals/performance.md. The stores get no ticks meanwhile, and each count is the median over all puts, so
/// that other timers and the machine's speed don't change it.
/// </summary>
[Collection(AloneCollection.Name)]
public sealed class PutBudgetTests(ITestOutputHelper output)
{
    private const int Puts = 300;

    [Fact]
    public async Task Put_stays_within_a_fifth_of_its_budget()
    {
        await using var cluster = await TestCluster.StartAsync(
            config: CountingMailbox.Hocon + "\ntikv.internal.store.apply-gather-time = 1s"
        );
        await cluster.Client.PutAsync("a", "the leader serves");
        await cluster.AllReplicasAreEqualAsync();
        var nodes = cluster.Nodes.Select(n => CountingMailbox.Of(n.System)).ToList();
        var leader = await cluster.LeaderOfAsync("a");
        nodes.ForEach(n => n.DropsTicks = true);
        var ofLeader = CountingMailbox.Of(leader.Node.System);
        (string Name, long Budget, Func<long> Read)[] counts =
        [
            ("actor messages on the leader", 20, () => ofLeader.Messages),
            ("actor messages on the followers", 12, () => nodes.Sum(n => n == ofLeader ? 0 : n.Messages)),
            ("Raft messages", 2, () => nodes.Sum(n => n.RaftMessages)),
            ("bytes between stores", 488, () => nodes.Sum(n => n.RaftBytes)),
            ("journal events", 2, () => nodes.Sum(n => n.JournalEvents)),
            ("bytes of journal events", 358, () => nodes.Sum(n => n.JournalBytes)),
            ("writes to the data engines", 0, () => cluster.Nodes.Sum(n => n.Tikv.Node!.Engines.Data.Writes)),
            ("bytes allocated, with the client", 50_000, () => GC.GetTotalAllocatedBytes(precise: true)),
        ];

        var readings = new List<long[]>();
        for (var i = 0; i <= Puts; i++)
        {
            var put = new RawPutRequest
            {
                Key = TestClient.Key($"key{i:D12}"),
                Value = ByteString.CopyFrom(new byte[100]),
            };
            Assert.Equal(new RawPutResponse(), await cluster.Client.AskLeaderAsync(leader, put));
            readings.Add([.. counts.Select(c => c.Read())]);
        }

        Assert.All(counts, (count, i) =>
        {
            var median = readings
                .Zip(readings.Skip(1), (before, after) => after[i] - before[i])
                .Order()
                .ElementAt(Puts / 2);
            output.WriteLine($"{count.Name}: {median}");
            Assert.True(median <= 1.2 * count.Budget, $"{count.Name}: {median}, but the budget is {count.Budget}");
            Assert.True(
                median >= 0.5 * count.Budget,
                $"{count.Name}: only {median}; lower the budget of {count.Budget}"
            );
        });
    }
}
