using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ChangeLogBackupRequest.Types.Change;

namespace TiKvActors.Placement.Tests.Backups;

public sealed class LogBackupTableTests
{
    private readonly JournaledPd _pd = new();
    private readonly LogBackupSpec _spec = new()
    {
        Name = "log",
        Location = "s3://backups",
        KeepMillis = 60_000,
        MaxGcLagMillis = 3_600_000,
    };

    public LogBackupTableTests()
    {
        Assert.Null(Create(_spec));
        Assert.IsType<RunLogBackup>(Assert.Single(Orders()));
    }

    private LogBackupStatus Status => Assert.Single(List().LogBackups);

    private IEnumerable<ulong> Barriers =>
        _pd.Ask<GetGCStateResponse>(new GetGCStateRequest()).GcState.GcBarriers.Select(b => b.BarrierTs);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Next_incarnation_resumes_a_log_backup_at_its_checkpoint(bool fromSnapshot)
    {
        var checkpoint = Report(minutesAgo: 1);
        _pd.Restart(fromSnapshot);

        Assert.Equal(
            checkpoint,
            Assert.IsType<RunLogBackup>(Assert.Single(Orders())).LogBackupTask.Progress.Checkpoint
        );
        Assert.Equal(60_000, Status.LagMillis);
    }

    [Fact]
    public void Location_in_Azure_waits_for_the_cluster_version()
    {
        var spec = new LogBackupSpec(_spec) { Name = "azure", Location = "azure://backups/shop?account=ada" };
        Assert.Contains("needs cluster version 2", Create(spec));
        spec.Location += "&sig=secret";
        Assert.Contains("without credentials", Create(spec));
    }

    [Fact]
    public void Log_backup_holds_garbage_collection_back_until_its_lag_reaches_the_limit()
    {
        var checkpoint = Report(minutesAgo: 50);
        _pd.Time += TimeSpan.FromMinutes(9);
        _pd.Process<ResponseHeader>(new LogBackupEnded("log", "the disk is full"));

        Assert.Equal([checkpoint], Barriers);
        Assert.Equal(LogBackupStatus.Types.State.Failing, Status.State);
        Assert.Empty(Orders());
        _pd.Time += TimeSpan.FromMinutes(2);
        Assert.Empty(Barriers);
        Assert.IsType<RunLogBackup>(Assert.Single(Orders()));
    }

    /// <param name="restorableFrom">What the check of the files finds; the task has reported 5.</param>
    [Theory]
    [InlineData(0ul, 1)]
    [InlineData(7ul, 0)]
    public void Missing_files_narrow_the_window_and_restart_a_task_once_if_none_is_left(
        ulong restorableFrom,
        int restarts
    )
    {
        var progress = new LogBackupProgress { Checkpoint = Report(minutesAgo: 1), RestorableFrom = 5 };
        _pd.Process<ResponseHeader>(new LogBackupProgressed("log", progress));
        Assert.Single(_pd.State.TakeLocationChecks(_pd.Wall));
        var found = new LocationChecked(_spec.Location, [], new()) { Losses = [new("log", 5, restorableFrom)] };

        _pd.Process<ResponseHeader>(found);

        Assert.Equal(restorableFrom, Status.Record.Progress.RestorableFrom);
        Assert.Equal(restarts, Orders().Concat(Orders()).OfType<StopLogBackup>().Count());
        _pd.Process<ResponseHeader>(new LogBackupProgressed("log", new(progress) { RestorableFrom = 9 }));
        Assert.Equal(9ul, Status.Record.Progress.RestorableFrom);
    }

    [Fact]
    public void New_log_backup_ignores_the_reports_of_a_removed_one_with_its_name()
    {
        Report(minutesAgo: 1);
        _pd.Ask<LogBackupResponse>(new ChangeLogBackupRequest { Name = "log", Change = Change.Remove });
        _pd.Time += TimeSpan.FromSeconds(1);
        Create(_spec);
        Report(minutesAgo: 0);

        Assert.Empty(Barriers);
        Assert.IsType<StopLogBackup>(Assert.Single(Orders()));
        _pd.Process<ResponseHeader>(new LogBackupEnded("log", null));
        Assert.Equal(0ul, Assert.IsType<RunLogBackup>(Assert.Single(Orders())).LogBackupTask.Progress.Checkpoint);
    }

    [Theory]
    [InlineData(Change.Pause)]
    [InlineData(Change.Remove)]
    internal void Log_backup_is_listed_as_stopping_until_its_node_has_stopped_it(Change change)
    {
        Assert.Empty(List().Stopping);
        _pd.Ask<LogBackupResponse>(new ChangeLogBackupRequest { Name = "log", Change = change });
        Assert.IsType<StopLogBackup>(Assert.Single(Orders()));

        Assert.Equal(["log"], List().Stopping);
        _pd.Process<ResponseHeader>(new LogBackupEnded("log", null));
        Assert.Empty(List().Stopping);
    }

    [Fact]
    public void Creation_may_be_repeated_but_changes_no_log_backup()
    {
        Assert.Null(Create(_spec));
        Assert.Contains("already exists", Create(new LogBackupSpec(_spec) { Location = "s3://other" }));
        Assert.Contains("absolute", Create(new LogBackupSpec(_spec) { Location = "backups" }));
        Assert.Contains("no keyspace", Create(new LogBackupSpec(_spec) { Keyspace = "shop" }));
        Assert.Equal(_spec, Status.Record.Spec);
    }

    private string? Create(LogBackupSpec spec) =>
        _pd.Ask<LogBackupResponse>(new CreateLogBackupRequest { Spec = spec }).Header.Error?.Message;

    private ListLogBackupsResponse List() => _pd.Ask<ListLogBackupsResponse>(new ListLogBackupsRequest());

    private IReadOnlyList<BackupDirective> Orders() => _pd.State.TakeBackupOrders(_pd.Wall);

    private ulong Report(int minutesAgo)
    {
        var checkpoint = (ulong)TimestampLayout.Compose(_pd.Wall - (minutesAgo * 60_000), 0);
        _pd.Process<ResponseHeader>(new LogBackupProgressed("log", new LogBackupProgress { Checkpoint = checkpoint }));
        return checkpoint;
    }
}
