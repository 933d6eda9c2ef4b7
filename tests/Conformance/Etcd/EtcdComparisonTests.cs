using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Conformance.Etcd;

/// <summary>Sends the same random requests to a playground and to a real etcd.</summary>
[Trait("Tier", "Full")]
public sealed class EtcdComparisonTests(ITestOutputHelper output)
{
    private const int Rounds = 50;
    private const int RequestsPerRound = 200;

    [Fact, NeedsProgram("etcd")]
    public async Task Random_requests_get_the_same_responses_and_events_as_from_etcd()
    {
        using var directory = new TemporaryDirectory();
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api v1 {PlaygroundProcess.NoSchedulers}"
        );
        var ports = Ports.At(Ports.FreeOffset()).Pds;
        await using var etcd = new TestProcess([
            "etcd",
            $"--data-dir={directory.File("etcd")}",
            $"--listen-client-urls=http://{ports[0]}",
            $"--advertise-client-urls=http://{ports[0]}",
            $"--listen-peer-urls=http://{ports[1]}",
        ]);
        await etcd.PrintsAsync("ready to serve client requests");
        using var theirs = new EtcdConnection(ports[0]);
        using var ours = new EtcdConnection(playground.Endpoints.Split(',')[1]);
        var requests = new RandomEtcdRequests(new Random(36));
        var events = 0;

        for (var round = 0; round < Rounds; round++)
        {
            var watches = new List<long>();
            var firstRevision = theirs.Revision + 1;
            for (var i = 0; i < RequestsPerRound; i++)
            {
                if (i % 20 == 0)
                    watches.Add(
                        await CompareWatchAsync(new() { CreateRequest = Watch(i % 40 == 0 ? 0 : firstRevision) })
                    );
                await CompareAsync(requests.Next());
            }

            // etcd 3.4 may report progress before it has sent all events, so ours says how many to wait for.
            await ours.AskAsync(new WatchRequest { ProgressRequest = new() });
            while (theirs.Events.Count < ours.Events.Count)
                await theirs.ReadAsync();
            foreach (var id in watches.Where(id => id >= 0))
                await CompareWatchAsync(new() { CancelRequest = new() { WatchId = id } });
            Assert.Equal(TakeEvents(theirs), TakeEvents(ours));
            await CompareAsync(requests.Compaction());
        }

        await CompareWatchAsync(new() { CreateRequest = new() { StartRevision = 2 } });
        Assert.Equal((await theirs.ReadAsync()).CompactRevision, (await ours.ReadAsync()).CompactRevision);
        output.WriteLine($"{ours.Revision} revisions, {events / 2} events");

        WatchCreateRequest Watch(long from) => new(requests.Watch()) { StartRevision = from };

        string TakeEvents(EtcdConnection server)
        {
            var text = string.Join('\n', server.Events.OrderBy(e => e.WatchId));
            events += server.Events.Count;
            server.Events.Clear();
            return text;
        }

        async Task CompareAsync(EtcdRequest request)
        {
            var responses = await Task.WhenAll(theirs.AskAsync(request), ours.AskAsync(request));
            Assert.True(responses[0] == responses[1], $"{request}\netcd: {responses[0]}\nours: {responses[1]}");
            requests.Revision = theirs.Revision;
        }

        async Task<long> CompareWatchAsync(WatchRequest request)
        {
            var expected = await theirs.AskAsync(request);
            var actual = await ours.AskAsync(request);
            Assert.True(expected == actual, $"{request}\netcd: {expected}\nours: {actual}");
            return actual.Id;
        }
    }
}
