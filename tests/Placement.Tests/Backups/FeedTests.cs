using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ChangeFeedRequest.Types.Change;

namespace TiKvActors.Placement.Tests.Backups;

public sealed class FeedTests
{
    private readonly JournaledPd _pd = new();
    private readonly FeedSpec _spec = new()
    {
        Name = "log",
        Location = "s3://backups",
        KeepMillis = 60_000,
        MaxGcLagMillis = 3_600_000,
    };

    public FeedTests()
    {
        Assert.Null(Create(_spec));
        Assert.IsType<StartFeed>(Assert.Single(Orders()));
    }

    private FeedStatus Status => Assert.Single(List().Feeds);

    private IEnumerable<ulong> Barriers =>
        _pd.Ask<GetGCStateResponse>(new GetGCStateRequest()).GcState.GcBarriers.Select(b => b.BarrierTs);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Next_incarnation_resumes_a_feed_at_its_checkpoint(bool fromSnapshot)
    {
        var checkpoint = Report(minutesAgo: 1);
        _pd.Restart(fromSnapshot);

        Assert.Equal(checkpoint, Assert.IsType<StartFeed>(Assert.Single(Orders())).Feed.Progress.Checkpoint);
        Assert.Equal(60_000, Status.LagMillis);
    }

    [Fact]
    public void Feed_holds_garbage_collection_back_until_its_lag_reaches_the_limit()
    {
        var checkpoint = Report(minutesAgo: 50);
        _pd.Time += TimeSpan.FromMinutes(9);
        _pd.Process<ResponseHeader>(new FeedEnded("log", "the disk is full"));

        Assert.Equal([checkpoint], Barriers);
        Assert.Equal(FeedStatus.Types.State.Failing, Status.State);
        Assert.Empty(Orders());
        _pd.Time += TimeSpan.FromMinutes(2);
        Assert.Empty(Barriers);
        Assert.IsType<StartFeed>(Assert.Single(Orders()));
    }

    [Fact]
    public void New_feed_ignores_the_reports_of_a_removed_one_with_its_name()
    {
        Report(minutesAgo: 1);
        _pd.Ask<FeedResponse>(new ChangeFeedRequest { Name = "log", Change = Change.Remove });
        _pd.Time += TimeSpan.FromSeconds(1);
        Create(_spec);
        Report(minutesAgo: 0);

        Assert.Empty(Barriers);
        Assert.IsType<StopFeed>(Assert.Single(Orders()));
        _pd.Process<ResponseHeader>(new FeedEnded("log", null));
        Assert.Equal(0ul, Assert.IsType<StartFeed>(Assert.Single(Orders())).Feed.Progress.Checkpoint);
    }

    [Theory]
    [InlineData(Change.Pause)]
    [InlineData(Change.Remove)]
    internal void Feed_is_listed_as_stopping_until_its_node_has_stopped_it(Change change)
    {
        Assert.Empty(List().Stopping);
        _pd.Ask<FeedResponse>(new ChangeFeedRequest { Name = "log", Change = change });
        Assert.IsType<StopFeed>(Assert.Single(Orders()));

        Assert.Equal(["log"], List().Stopping);
        _pd.Process<ResponseHeader>(new FeedEnded("log", null));
        Assert.Empty(List().Stopping);
    }

    [Fact]
    public void Creation_may_be_repeated_but_changes_no_feed()
    {
        Assert.Null(Create(_spec));
        Assert.Contains("exists already", Create(new FeedSpec(_spec) { Location = "s3://other" }));
        Assert.Contains("absolute", Create(new FeedSpec(_spec) { Location = "backups" }));
        Assert.Contains("no keyspace", Create(new FeedSpec(_spec) { Keyspace = "shop" }));
        Assert.Equal(_spec, Status.Record.Spec);
    }

    private string? Create(FeedSpec spec) =>
        _pd.Ask<FeedResponse>(new CreateFeedRequest { Spec = spec }).Header.Error?.Message;

    private ListFeedsResponse List() => _pd.Ask<ListFeedsResponse>(new ListFeedsRequest());

    private IReadOnlyList<BackupOrder> Orders() => _pd.State.TakeBackupOrders(_pd.Wall);

    private ulong Report(int minutesAgo)
    {
        var checkpoint = (ulong)TimestampLayout.Compose(_pd.Wall - (minutesAgo * 60_000), 0);
        _pd.Process<ResponseHeader>(new FeedProgressed("log", new FeedProgress { Checkpoint = checkpoint }));
        return checkpoint;
    }
}
