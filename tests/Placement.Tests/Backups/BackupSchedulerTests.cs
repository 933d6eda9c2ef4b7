using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ChangeBackupScheduleRequest.Types.Change;
using State = TiKvActors.Protocol.BackupScheduleStatus.Types.State;

namespace TiKvActors.Placement.Tests.Backups;

/// <summary>Tests an hourly schedule that is added at half past midnight.</summary>
public sealed class BackupSchedulerTests
{
    private readonly JournaledPd _pd = new();

    public BackupSchedulerTests() => Assert.Null(Add(s => s.Name = "hourly"));

    private BackupScheduleStatus Status =>
        _pd.Ask<ListBackupSchedulesResponse>(new ListBackupSchedulesRequest()).Schedules[0];

    [Fact]
    public void Backup_begins_when_it_is_due_and_one_makes_up_for_all_that_were_missed()
    {
        var events = _pd.Journal.Count;
        Assert.Empty(After(minutes: 29));
        Assert.Equal(events, _pd.Journal.Count);
        var first = Started(After(minutes: 1));
        Assert.StartsWith("hourly-20300101-010000-", first);
        _pd.Process<ResponseHeader>(new BackupProgressed(first, new BackupRunProgress { Keys = 3 }));
        Assert.Empty(After(minutes: 300));
        Assert.Equal((State.Running, 3), (Status.State, Status.Progress.Keys));
        Complete(first);
        var second = Started(After());
        Complete(second);
        Assert.Empty(After());
        Assert.Equal([second, first], Status.Record.History.Select(run => run.Name));
        Assert.Equal((State.Idle, second, 7), (Status.State, Status.Record.LastGood.Name, Status.Record.LastGood.Keys));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Next_incarnation_resumes_the_same_backup(bool fromSnapshot)
    {
        var name = Started(After(minutes: 30));
        _pd.Persist([_pd.State.Release()]);
        Fail(name);
        _pd.Restart(fromSnapshot);
        Assert.Equal(name, Started(After()));
        Assert.Equal(0, Status.Record.Failures);
    }

    [Fact]
    public void Failed_backup_is_retried_after_longer_and_longer_pauses_and_then_replaced()
    {
        List<string> names = [Started(After(minutes: 30))];
        foreach (var pause in new[] { 5, 10, 20, 40, 80, 160, 320, 600, 600 })
        {
            Fail(names[^1]);
            Assert.Equal(
                (State.Failing, "disk full", _pd.Wall + (pause * 1000)),
                (Status.State, Status.Record.LastError, Status.NextAt)
            );
            Assert.Empty(After(seconds: pause - 1));
            names.Add(Started(After(seconds: 1)));
        }

        Assert.Equal([5, 5], names.CountBy(name => name).Select(attempts => attempts.Value));
        Complete(names[^1]);
        Assert.True(
            Status.Record is { Failures: 0, LastError: "", LastGood.Error: "", History: [_, { Error: "disk full" }] }
        );
    }

    [Fact]
    public void Schedule_is_overdue_when_a_backup_is_missing_at_the_time_of_the_next()
    {
        var name = Started(After(minutes: 89));
        Assert.False(Status.IsOverdue);
        After(minutes: 1);
        Assert.True(Status.IsOverdue);
        Complete(name);
        Assert.False(Status.IsOverdue);
    }

    [Fact]
    public void Paused_schedule_stops_its_backup_and_runs_only_on_request()
    {
        var name = Started(After(minutes: 30));
        Send(Change.Pause);
        Assert.Equal([new StopBackup(name)], After());
        Fail(name);
        Send(Change.Run);
        Send(Change.Run);
        Complete(Started(After()));
        Assert.Empty(After(minutes: 600));
        Assert.Equal((State.Paused, false), (Status.State, Status.IsOverdue));
        Send(Change.Resume);
        Assert.False(Status.IsOverdue);
        name = Started(After());
        Send(Change.Remove);
        Assert.Equal([new StopBackup(name)], After());
        Complete(name);
        Assert.Empty(_pd.State.ToSnapshot().BackupSchedules);
    }

    [Theory]
    [InlineData(Change.Pause)]
    [InlineData(Change.Remove)]
    internal void Schedule_is_listed_as_stopping_until_its_backup_has_ended(Change change)
    {
        var schedule = Status.Record.Spec.Name;
        var backup = Started(After(minutes: 30));
        Assert.Empty(Stopping());

        Send(change);

        Assert.Equal([schedule], Stopping());
        Fail(backup);
        Assert.Empty(Stopping());

        IEnumerable<string> Stopping() =>
            _pd.Ask<ListBackupSchedulesResponse>(new ListBackupSchedulesRequest()).Stopping;
    }

    [Fact]
    public void Resumed_schedule_makes_up_for_the_backup_that_its_pause_has_stopped()
    {
        var name = Started(After(minutes: 30));
        Send(Change.Pause);
        Fail(name);
        Send(Change.Resume);
        Assert.NotEqual(name, Started(After()));
    }

    [Fact]
    public void Names_ascend_when_the_clock_goes_back_and_the_history_stays_short()
    {
        var names = new List<string>();
        for (var i = 0; i < 12; i++)
        {
            Send(Change.Run);
            names.Add(Started(After(seconds: -i)));
            Complete(names[^1]);
        }

        Assert.Equal(names.Distinct().Order(StringComparer.Ordinal), names);
        Assert.Equal(10, Status.Record.History.Count);
    }

    [Fact]
    public void Third_backup_waits_for_its_turn()
    {
        Add(s => s.Name = "second");
        Add(s => s.Name = "third");
        var orders = After(minutes: 30);
        Assert.Equal(2, orders.Count);
        Assert.Empty(After());
        Fail(((StartBackup)orders[0]).Name);
        Assert.StartsWith("third", Started(After(minutes: 1)));
    }

    [Theory]
    [InlineData("s3://bucket")]
    [InlineData("s3://my.bucket/a/b?region=eu-1&endpoint=http://[::1]:8333")]
    [InlineData("s3://bucket?endpoint=https%3A%2F%2Fhost")]
    public void Location_may_have_an_endpoint_and_a_region(string location) =>
        Assert.Null(Add(s => s.Location = location));

    [Theory]
    [InlineData("SECRET/relative")]
    [InlineData("https://id:SECRET@host/")]
    [InlineData("s3://id:SECRET@bucket")]
    [InlineData("s3://id/SECRET@bucket")]
    [InlineData("s3://bucket?region=a&secret-access-key=SECRET")]
    [InlineData("s3://bucket/a&key=SECRET")]
    [InlineData("s3://bucket?endpoint=http://id:SECRET%40host")]
    [InlineData("s3://bucket?endpoint=http://host?key=SECRET")]
    [InlineData("s3://bucket#SECRET")]
    public void Invalid_location_is_refused_without_being_repeated(string location) =>
        Assert.DoesNotContain("SECRET", Assert.IsType<string>(Add(s => s.Location = location)));

    [Fact]
    public void Days_with_two_meanings_are_refused_unless_the_schedule_is_restored_or_stored()
    {
        const string Cron = "0 3 1 * 1";
        Assert.Contains("1#1", Add(s => s.Cron = Cron));
        var spec = new BackupScheduleSpec
        {
            Name = "other",
            Cron = Cron,
            Location = "s3://backups",
        };
        var restored = _pd.Ask<BackupScheduleResponse>(new AddBackupScheduleRequest { Spec = spec, IsPaused = true });
        Assert.Equal(Cron, restored.Schedule.Record.Spec.Cron);
        Assert.Null(Add(s => s.Cron = Cron));
    }

    [Fact]
    public void Invalid_schedule_is_refused()
    {
        Assert.All(
            ["", " ", "daily", "@", "* * * *", "* * * * * *", "61 * * * *", "*/0 * * * *", "H * * * *", "0 0 30 2 *"],
            cron => Assert.Contains("cron expression", Add(s => s.Cron = cron))
        );
        Assert.All(["", "../a", "a\n"], name => Assert.Contains("the name of", Add(s => s.Name = name)));
        Assert.Contains("no keyspace", Add(s => s.Keyspace = "shop"));
        Assert.Contains("negative", Add(s => s.KeepCount = -1));
        Assert.Contains("absolute", Add(s => s.KeyFile = "key"));
        Assert.Contains("not its value", Add(s => s.KeyVariable = new string('a', 64)));
        Assert.Contains(
            "already exists",
            Add(s =>
            {
                s.Name = "hourly";
                s.KeepCount = 1;
            })
        );
        Assert.Null(Add(s => s.Name = "hourly"));
    }

    [Fact]
    public void Jump_of_the_timestamps_neither_expires_backups_nor_moves_the_schedule()
    {
        Send(Change.Remove);
        Assert.Null(Add(s => s.KeepMillis = TimeSpan.MillisecondsPerDay));
        var first = Started(After(minutes: 30));
        Complete(first);
        var oneOClock = _pd.Wall;
        _pd.Time += TimeSpan.FromDays(30, minutes: 20);
        _pd.State.Timeline.NoteClock(default, oneOClock, _pd.Wall, next: 0);

        var second = Assert.IsType<StartBackup>(Assert.Single(After()));
        Complete(second.Name);

        Assert.Empty(second.Series.Expired([first], [], second.Name));
        Assert.Equal(
            (oneOClock, oneOClock + TimeSpan.MillisecondsPerHour),
            (Status.Record.LastGood.StartedAt, Status.NextAt)
        );
        Assert.Empty(After(minutes: 59));
        Complete(Started(After(minutes: 1)));
        var nextDay = Assert.IsType<StartBackup>(Assert.Single(After(minutes: 24 * 60)));
        Assert.Equal([first], nextDay.Series.Expired([first], [], nextDay.Name));
    }

    [Fact]
    public void Missing_backup_is_not_the_last_good_one_until_it_is_back()
    {
        var older = Started(After(minutes: 30));
        Complete(older);
        var newer = Started(After(minutes: 60));
        Complete(newer);

        Assert.Equal([newer, older], CheckLocation(new() { Missing = { newer } }).Expected);
        CheckLocation(new() { Error = "access denied" });
        Assert.Equal((older, newer), (Status.Record.LastGood.Name, Status.MissingBackup));
        CheckLocation(new() { Missing = { newer, older } });
        Assert.Null(Status.Record.LastGood);
        CheckLocation(new());
        Assert.Equal((newer, ""), (Status.Record.LastGood?.Name, Status.MissingBackup));
    }

    [Fact]
    public void Manifests_are_read_twice_after_a_change_and_then_every_ten_minutes()
    {
        Assert.Null(CheckLocation(new()).KnownFolders);
        Assert.Null(CheckLocation(new()).KnownFolders);
        Assert.Equal(["folder"], CheckLocation(null).KnownFolders);
        After(minutes: 10);
        Assert.Null(CheckLocation(new()).KnownFolders);
    }

    private CheckLocation CheckLocation(BackupLocationStatus? found)
    {
        After(seconds: 10);
        var order = Assert.Single(_pd.State.TakeLocationChecks(_pd.Wall));
        Assert.Empty(_pd.State.TakeLocationChecks(_pd.Wall));
        _pd.Process<ResponseHeader>(new LocationChecked(order.Location, ["folder"], found));
        return order;
    }

    private static string Started(IReadOnlyList<BackupDirective> orders) =>
        Assert.IsType<StartBackup>(Assert.Single(orders)).Name;

    /// <returns>The refusal, or null.</returns>
    private string? Add(Action<BackupScheduleSpec> change)
    {
        var spec = new BackupScheduleSpec
        {
            Name = "other",
            Cron = "@hourly",
            Location = "s3://backups",
        };
        change(spec);
        return _pd.Ask<BackupScheduleResponse>(new AddBackupScheduleRequest { Spec = spec }).Header.Error?.Message;
    }

    private void Send(Change change) =>
        Assert.Null(
            _pd.Ask<BackupScheduleResponse>(
                new ChangeBackupScheduleRequest { Name = "hourly", Change = change }
            ).Header.Error
        );

    private IReadOnlyList<BackupDirective> After(int minutes = 0, int seconds = 0)
    {
        _pd.Time += TimeSpan.FromMinutes(minutes, seconds);
        _pd.Persist(_pd.State.Schedule(default, _pd.Wall, new Random(1)));
        return _pd.State.TakeBackupOrders(_pd.Wall);
    }

    private void Complete(string name) =>
        _pd.Process<ResponseHeader>(new BackupEnded(name, new BackupRun { IsComplete = true, Keys = 7 }));

    private void Fail(string name) =>
        _pd.Process<ResponseHeader>(new BackupEnded(name, new BackupRun { Error = "disk full" }));
}
