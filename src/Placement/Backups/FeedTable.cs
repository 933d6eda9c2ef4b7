using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ChangeFeedRequest.Types.Change;
using State = TiKvActors.Protocol.FeedStatus.Types.State;

namespace TiKvActors.Placement.Backups;

/// <summary>
/// Keeps the log backup tasks with their checkpoints and GC barriers, and decides which ones PD's node runs. The next
/// incarnation of PD resumes them at their checkpoints. Records are replaced, not changed, so responses may share them.
/// </summary>
internal sealed class FeedTable(ClusterInfo cluster, KeyspaceTable keyspaces, SafePointTable safePoints)
{
    private const int MaxFeeds = 16;
    private const int MaxTextLength = 500;
    private const long RetryMillis = 10_000;

    private readonly SortedDictionary<string, FeedRecord> _feeds = new(StringComparer.Ordinal);

    /// <summary>
    /// The creation times of the tasks that run on this incarnation's node. A new task may have the name of a removed
    /// one.
    /// </summary>
    private readonly Dictionary<string, long> _running = [];
    private readonly Dictionary<string, long> _retryAt = [];

    public IReadOnlyCollection<FeedRecord> All => _feeds.Values;

    /// <summary>The tasks that still run, although they were paused or removed.</summary>
    private IEnumerable<string> Stopping => _running.Keys.Where(name => FindRunning(name) is not { IsPaused: false });

    public void List(ListFeedsRequest request, PdCall<ListFeedsResponse> call)
    {
        call.Response.Stopping.AddRange(Stopping);
        call.Response.Feeds.AddRange(
            All.Select(feed => new FeedStatus
            {
                Record = feed,
                LagMillis = LagOf(feed, call.Wall),
                State = feed switch
                {
                    { IsPaused: true } => State.Paused,
                    { Progress.Error.Length: > 0 } => State.Failing,
                    { Progress.RestorableFrom: 0 } => State.Starting,
                    _ => State.Running,
                },
            })
        );
    }

    public void Create(CreateFeedRequest request, PdCall<FeedResponse> call)
    {
        var spec = request.Spec;
        if (BackupValidation.WhyInvalid(spec) is { } why)
            call.Fail(ErrorType.InvalidValue, why);
        else if (
            cluster.ApiVersion == APIVersion.V1Ttl
            || (cluster.ApiVersion == APIVersion.V1 && cluster.KeyKind == KeyKind.Raw)
        )
            call.Fail(ErrorType.InvalidValue, "this cluster has only raw keys, which have no history for a log");
        else if (
            spec.Keyspace.Length > 0
            && (cluster.ApiVersion != APIVersion.V2 || keyspaces.Find(spec.Keyspace) is null)
        )
            call.Fail(ErrorType.EntryNotFound, $"there is no keyspace named {spec.Keyspace}");
        else if (_feeds.TryGetValue(spec.Name, out var existing) && !existing.Spec.Equals(spec))
            call.Fail(
                ErrorType.DuplicatedEntry,
                $"feed {spec.Name} exists already with other options: remove it, or choose another name"
            );
        else if (existing is null && _feeds.Count >= MaxFeeds)
            call.Fail(ErrorType.InvalidValue, $"a cluster can have at most {MaxFeeds} feeds");
        else if (existing is null)
            call.Events.Add(
                EventOf(
                    new FeedRecord
                    {
                        Spec = spec,
                        CreatedAt = call.Wall,
                        Progress = new FeedProgress(),
                    }
                )
            );
    }

    public void Update(ChangeFeedRequest request, PdCall<FeedResponse> call)
    {
        _retryAt.Remove(request.Name);
        if (!_feeds.TryGetValue(request.Name, out var feed))
            call.Fail(ErrorType.EntryNotFound, $"there is no feed named {request.Name}");
        else if (request.Change is Change.Pause or Change.Resume)
            call.Events.Add(EventOf(new FeedRecord(feed) { IsPaused = request.Change == Change.Pause }));
        else if (request.Change == Change.Remove)
            call.Events.AddRange([
                new FeedChanged { Name = request.Name },
                safePoints.RemoveBarrier(BarrierOf(feed)).Event!,
            ]);
        else
            call.Fail(ErrorType.InvalidValue, $"{(int)request.Change} is not a change of a feed");
    }

    /// <summary>Returns the log backup tasks that the node has to stop, and those that it has to start.</summary>
    public IReadOnlyList<BackupOrder> TakeOrders(long wall)
    {
        List<BackupOrder> orders = [.. Stopping.Select(name => new StopFeed(name))];
        foreach (var (name, feed) in _feeds)
        {
            if (!feed.IsPaused && wall >= _retryAt.GetValueOrDefault(name) && _running.TryAdd(name, feed.CreatedAt))
                orders.Add(new StartFeed(feed));
        }

        return orders;
    }

    /// <summary>
    /// Records a task's progress, and moves its GC barrier. The barrier expires when the lag reaches the task's limit.
    /// </summary>
    public PdDecision NoteProgress(FeedProgressed report, long wall)
    {
        if (FindRunning(report.Name) is not { } feed)
            return PdDecision.Reply(cluster.OkHeader());
        var progress = new FeedProgress(report.Progress)
        {
            WaitingFor = Cut(report.Progress.WaitingFor),
            Error = Cut(report.Progress.Error),
        };
        if (progress.Equals(feed.Progress))
            return PdDecision.Reply(cluster.OkHeader());

        feed = new FeedRecord(feed) { Progress = progress };
        var ttlSeconds = (feed.Spec.MaxGcLagMillis - LagOf(feed, wall)) / 1000;
        // A barrier is refused if the lag is beyond the limit already.
        var barrier =
            progress.Checkpoint == 0
                ? null
                : safePoints.SetBarrier(BarrierOf(feed), progress.Checkpoint, ttlSeconds, wall).Event;
        return new PdDecision(cluster.OkHeader(), barrier is null ? [EventOf(feed)] : [EventOf(feed), barrier]);
    }

    public PdDecision NoteEnd(FeedEnded report, long wall)
    {
        var decision = PdDecision.Reply(cluster.OkHeader());
        if (report.Error is { } error && FindRunning(report.Name) is { } feed)
        {
            _retryAt[report.Name] = wall + RetryMillis;
            decision = NoteProgress(
                new FeedProgressed(report.Name, new FeedProgress(feed.Progress) { Error = error, WaitingFor = "" }),
                wall
            );
        }

        _running.Remove(report.Name);
        return decision;
    }

    public void Apply(FeedChanged changed)
    {
        if (changed.Record is { } feed)
            _feeds[changed.Name] = feed;
        else
            _feeds.Remove(changed.Name);
    }

    private FeedRecord? FindRunning(string name) =>
        _running.TryGetValue(name, out var createdAt)
        && _feeds.GetValueOrDefault(name) is { } feed
        && feed.CreatedAt == createdAt
            ? feed
            : null;

    private static long LagOf(FeedRecord feed, long wall) =>
        Math.Max(
            0,
            wall
                - (
                    feed.Progress.Checkpoint == 0
                        ? feed.CreatedAt
                        : TimestampLayout.Physical((long)feed.Progress.Checkpoint)
                )
        );

    private static string BarrierOf(FeedRecord feed) => $"feed-{feed.Spec.Name}";

    private static string Cut(string text) => string.Concat(text.EnumerateRunes().Take(MaxTextLength));

    private static FeedChanged EventOf(FeedRecord feed) => new() { Name = feed.Spec.Name, Record = feed };
}
