using Akka;
using Akka.Actor;
using Akka.Cluster;
using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using AkkaCluster = Akka.Cluster.Cluster;
using State = TiKvActors.Protocol.LogBackupStatus.Types.State;

namespace TiKvActors.Actors.Backups;

/// <summary>
/// Holds up a node's shutdown until the log backups have all that was committed so far. Every node waits, not only
/// PD's, because the cluster may lose its quorum with this one.
/// </summary>
internal sealed class LogBackupFlush(ActorSystem system)
{
    /// <summary>Must be below the timeout of the shutdown's phase.</summary>
    private static readonly TimeSpan _timeLimit = TimeSpan.FromSeconds(10);

    /// <summary>The wait for PD's first response. The last nodes of a cluster to stop have no PD.</summary>
    private static readonly TimeSpan _pdTimeout = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(100);

    private readonly ActorSelection _pd = system.ActorSelection("/user/tikv/pd");
    private List<LogBackupStatus> _behind = [];

    public async Task<Done> RunAsync()
    {
        var runsBackups = TikvSettings.Section(system.Settings.Config).Switch("internal.pd.runs-backups");
        if (!runsBackups || AkkaCluster.Get(system).SelfMember.Status != MemberStatus.Up)
            return Done.Instance;
        using var limit = new CancellationTokenSource(_pdTimeout);
        try
        {
            var identity = await AskAsync<GetClusterIdentityResponse>(
                    () => new GetClusterIdentityRequest { Header = new RequestHeader() },
                    limit.Token
                )
                .ConfigureAwait(false);
            limit.CancelAfter(_timeLimit);
            await WaitAsync(new RequestHeader { ClusterId = identity.Header.ClusterId }, limit.Token)
                .ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (limit.IsCancellationRequested)
        {
            foreach (var task in _behind)
                Logging.GetLogger(system, typeof(LogBackupFlush)).LogBackupNotFlushed(task.Record.Spec.Name);
        }

        return Done.Instance;
    }

    private async Task WaitAsync(RequestHeader header, CancellationToken cancellation)
    {
        for (var now = 0ul; ; await Task.Delay(_pollInterval, cancellation).ConfigureAwait(false))
        {
            var listed = await AskAsync<ListLogBackupsResponse>(
                    () => new ListLogBackupsRequest { Header = header, FlushTo = now },
                    cancellation
                )
                .ConfigureAwait(false);
            _behind = [.. listed.LogBackups.Where(task => IsBehind(task, now == 0 ? ulong.MaxValue : now))];
            if (_behind.Count == 0)
                return;
            if (now != 0)
                continue;
            var issued = await AskAsync<TsoResponse>(() => new TsoRequest { Header = header, Count = 1 }, cancellation)
                .ConfigureAwait(false);
            now = (ulong)TimestampLayout.Compose(issued.Timestamp.Physical, issued.Timestamp.Logical);
        }
    }

    private static bool IsBehind(LogBackupStatus task, ulong timestamp) =>
        task.State != State.Paused
        && task.Record.Progress.Checkpoint != 0
        && task.Record.Progress.Checkpoint < timestamp;

    /// <summary>Repeats a request until PD serves it. One that was sent while PD moved gets no response.</summary>
    private async Task<T> AskAsync<T>(Func<IPdRequest> build, CancellationToken cancellation)
        where T : IPdResponse
    {
        for (; ; await Task.Delay(_pollInterval, cancellation).ConfigureAwait(false))
        {
            var asking = _pd.Ask<object>(build(), _pdTimeout, cancellation);
            await Task.WhenAny(asking).ConfigureAwait(false);
            if (
                asking.IsCompletedSuccessfully
                && await asking.ConfigureAwait(false) is T { Header.Error: null } response
            )
                return response;
        }
    }
}
