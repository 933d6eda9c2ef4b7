namespace TiKvActors.Benchmarks.PdSimulation;

/// <summary>Takes a simulated cluster through changes of its stores, and reports what each change costs.</summary>
internal sealed class CopysetTrial(int stores, bool hasCopysets)
{
    /// <param name="Pairs">The pairs of stores that share a region afterwards.</param>
    /// <param name="QuietPairs">Those that share a region that is not busy.</param>
    public sealed record Result(string Step, TimeSpan Repair, long MovedPeers, Spread Data, int Pairs, int QuietPairs);

    private const int PeersPerStore = 300;
    private static readonly TimeSpan _quietTime = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan _maxTime = TimeSpan.FromHours(2);

    private readonly LargeCluster _cluster = new(
        new LargeClusterOptions(stores * PeersPerStore / 3, stores, Seed: 1)
        {
            HasCopysets = hasCopysets,
            SnapshotBytesPerSecond = 100 << 20,
        }
    );

    /// <exception cref="TimeoutException">Peers kept moving.</exception>
    public IEnumerable<Result> Run()
    {
        _cluster.ReportAllRegions();
        yield return Step("start scattered");
        yield return Step("replace a store", added: 1, lost: 4);
        yield return Step("lose a store", lost: 5);
        yield return Step("add a store", added: 1);
        yield return Step("add another", added: 1);
        yield return Step($"add {stores}", added: stores);
    }

    /// <param name="lost">The id of the store to remove; 0 for none.</param>
    private Result Step(string name, int added = 0, int lost = 0)
    {
        var began = _cluster.Now;
        var before = _cluster.PeerMoves.All;
        _cluster.AddStores(added);
        if (lost != 0)
        {
            _cluster.RemoveStore((ulong)lost);
            while (_cluster.DataOfStores[lost - 1] > 0)
                Advance(TimeSpan.FromSeconds(1), began);
        }

        var repair = _cluster.Now - began;
        long moves;
        do
        {
            moves = _cluster.PeerMoves.All;
            Advance(_quietTime, began);
        } while (moves != _cluster.PeerMoves.All);

        return new Result(
            name,
            repair,
            moves - before,
            Spread.Of([.. _cluster.DataOfStores.Where(size => size > 0)]),
            LargeCluster.CountPairs(_cluster.ListRegions(withBusy: true)),
            LargeCluster.CountPairs(_cluster.ListRegions(withBusy: false))
        );
    }

    private void Advance(TimeSpan time, TimeSpan began)
    {
        if (_cluster.Now - began > _maxTime)
            throw new TimeoutException($"the cluster has not come to rest in {_maxTime}");
        _cluster.Run(time);
    }
}
