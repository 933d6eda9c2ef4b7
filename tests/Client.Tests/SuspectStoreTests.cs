using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests;

/// <summary>Tests a client whose cached regions all name a store that has stopped serving.</summary>
public sealed class SuspectStoreTests
{
    private const string Sick = "n1:1";
    private const int Regions = 20;

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public SuspectStoreTests()
    {
        _cluster = new FakeCluster { Time = _time };
        for (var i = 1; i < Regions; i++)
            _cluster.Split(Key(i));
    }

    [Theory]
    [InlineData("silent")]
    [InlineData("slow")]
    [InlineData("busy")]
    public void Only_the_first_call_waits_for_a_store_that_has_lost_its_leaders(string fault) =>
        _time.Run(async () =>
        {
            await using var client = await _cluster.ConnectAsync();
            await GetAllAsync(client);
            for (var i = 0; i < Regions; i++)
                _cluster.Lead(i, 3);
            _cluster.OnKv = async (address, request, delivery, attempt) =>
            {
                if (address != Sick)
                    return null;
                if (fault == "busy")
                    return FakeCluster.Failed(request, RegionErrors.ServerIsBusy("stuck", TimeSpan.Zero));
                delivery.TryMarkSent();
                return await WaitAsync(TimeSpan.FromSeconds(fault == "slow" ? 2 : 60), attempt);
            };
            await Task.WhenAny(client.Raw.GetAsync(Key(0)));
            _cluster.KvRequests.Clear();

            await GetAllAsync(client);

            Assert.DoesNotContain(_cluster.KvRequests, sent => sent.Address == Sick);
        });

    [Fact]
    public void Call_skips_a_silent_store_during_an_election_but_goes_there_if_it_leads() =>
        _time.Run(async () =>
        {
            await using var client = await _cluster.ConnectAsync();
            await GetAllAsync(client);
            _cluster.Lead(0, 2);
            _cluster.OnKv = async (address, _, delivery, attempt) =>
                address == Sick && delivery.TryMarkSent() ? await WaitAsync(TimeSpan.FromMinutes(1), attempt) : null;
            await client.Raw.GetAsync(Key(0));
            _cluster.KvRequests.Clear();
            _cluster.OnKv = (_, request, _, _) =>
                Task.FromResult(
                    _cluster.KvRequests.Count <= 3 ? FakeCluster.Failed(request, RegionErrors.NotLeader(0, null)) : null
                );

            await client.Raw.GetAsync(Key(1));
            await client.Raw.GetAsync(Key(2));

            Assert.Equal(
                ["n2:2", "n3:3", "n2:2", "n3:3", Sick, Sick],
                _cluster.KvRequests.Select(sent => sent.Address)
            );
        });

    private static string Key(int region) => $"k{region:00}";

    private static async Task GetAllAsync(TikvClient client)
    {
        for (var i = 0; i < Regions; i++)
            await client.Raw.GetAsync(Key(i));
    }

    /// <summary>Unlike Task.Delay, this resumes on the thread of the virtual time when it is cancelled.</summary>
    private async Task<IRegionResponse?> WaitAsync(TimeSpan time, CancellationToken attempt)
    {
        var over = new TaskCompletionSource<IRegionResponse?>();
        using var timer = _time.CreateTimer(_ => over.TrySetResult(null), null, time, Timeout.InfiniteTimeSpan);
        attempt.Register(() => over.TrySetCanceled(attempt));
        return await over.Task;
    }
}
