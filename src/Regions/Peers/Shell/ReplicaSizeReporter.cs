namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Tells the leader of a suspended follower how much space a snapshot would free.</summary>
internal sealed class ReplicaSizeReporter(Replica replica, LogEntryLocator log, IPeerWorkers workers)
{
    private MetaPeer? _leader;

    public void OnRequested(MetaPeer leader)
    {
        _leader = leader;
        if (replica.IsInitialized)
            workers.Measure(replica.Region, splitAt: null);
        else
            OnMeasured(0);
    }

    public void OnMeasured(long rowBytes)
    {
        if (_leader is null)
            return;
        var response = replica.MessageTo(_leader);
        // Not the sum, because the log and the rows share imported files.
        response.ReplicaBytes = Math.Max(rowBytes, log.TotalBytes);
        replica.Out.Messages.Add(response);
        _leader = null;
    }
}
