using Akka.Actor;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Raft;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Space;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Regions;

/// <summary>Passes a peer's reads and slow jobs to the store's worker actors. Called inside the peer's actor.</summary>
internal sealed class PeerWorkers(StoreServices services, ulong regionId, IActorRef peer) : IPeerWorkers
{
    /// <summary>
    /// Takes one snapshot of the data engine for all reads and decisions that need a reader. It is taken on the peer's
    /// thread, at the moment when the reads were found to be linearizable, and before the peer can destroy or replace
    /// the data.
    /// </summary>
    public void Read(IReadOnlyList<ReadTask> reads, IReadOnlyList<DecisionTask> decisions)
    {
        reads = services.QuickReads.Answer(reads);
        decisions = services.QuickReads.Decide(decisions, out var decided);
        // The result comes back as a message, as a reader's does.
        if (decided is not null)
            peer.Tell(decided);
        if (reads.Count + decisions.Count == 0)
            return;
        services.Queues.Reading.Enter(reads.Count + decisions.Count);
        var points = new List<ReadTask>(reads.Count);
        var scans = 0;
        foreach (var task in reads)
        {
            if (task.Request.IsScan)
                scans++;
            else
                points.Add(task);
        }

        var lookups = new List<DecisionTask>(decisions.Count);
        foreach (var task in decisions)
        {
            if (task.Request.IsScan)
                scans++;
            else
                lookups.Add(task);
        }

        var users = scans + (points.Count > 0 ? 1 : 0) + (lookups.Count > 0 ? 1 : 0);
        var snapshot = new SharedSnapshot(services.Engines.Data.NewSnapshot(), users, services.Snapshots);
        if (points.Count > 0)
            services.Readers.ForPoint().Tell(new Reader.Read(snapshot, points, peer));
        if (lookups.Count > 0)
            services.Readers.ForPoint().Tell(new Reader.Decide(snapshot, lookups, peer));
        if (scans == 0)
            return;
        foreach (var task in reads)
        {
            if (task.Request.IsScan)
                services.Readers.ForScan().Tell(new Reader.Read(snapshot, [task], peer));
        }

        foreach (var task in decisions)
        {
            if (task.Request.IsScan)
                services.Readers.ForScan().Tell(new Reader.Decide(snapshot, [task], peer));
        }
    }

    public void RunSlow(string what, Func<object> work) => services.SlowWorker.Tell(new SlowWorker.Run(what, work));

    public void RunSync(string what, Func<object> work) => services.Syncer.Tell(new SlowWorker.Run(what, work));

    public void RunUpload(string what, Func<object> work) =>
        services.FileBuilders.Of(regionId).Tell(new SlowWorker.Run(what, work));

    public void Measure(Region region, bool isSearch)
    {
        services.Measurer.Tell(new SlowWorker.Run("measuring the region's data", () =>
            {
                try
                {
                    return Measure();
                }
                catch (Exception e) when (DiskErrors.IsLocalDamage(e))
                {
                    // A restart would not help, and a region without other replicas should serve what it can.
                    return new PeerMessage.DamageFound(e);
                }
            }));

        RegionMeasured Measure()
        {
            var engine = services.Engines.Data;
            // Without the kind of keys, a split could separate the versions of a transactional key. The search is
            // repeated later.
            if (!isSearch || !services.KnowsKeyKind)
                return new RegionMeasured(
                    region.RegionEpoch.Version,
                    SavedSurveys.FindSize(engine, region)
                        ?? engine.EstimateSize(region.StartKey.Span, region.EndKey.Span),
                    IsExact: false,
                    []
                );
            using var snapshot = engine.NewSnapshot();
            return SplitKeySearch.Run(snapshot, region, services.PeerConfig.Split, services.IsTransactional);
        }
    }

    public void MakeSnapshot(SnapshotRequest request) =>
        services
            .SnapshotSources.Of(regionId)
            .Tell(new SnapshotSource.MakeSnapshot(regionId, request.To, request.MinIndex));
}
