using System.Globalization;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tests.Tables;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>Tests which occurrences of a schedule become jobs.</summary>
public sealed class RecurringJobTests : TableTestBase
{
    private static readonly DateTimeOffset _midnight = new(2027, 1, 4, 0, 0, 0, TimeSpan.Zero);

    private readonly TikvQueue<Mail> _queue = new("mail");

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, Tier.Count(4, 100))];

    [Theory]
    [InlineData("2027-03-27T00:00Z")]
    [InlineData("2027-10-30T00:00Z")]
    public void Recurring_job_is_enqueued_once_a_day_by_any_number_of_instances(DateTimeOffset start) =>
        Time.Run(async () =>
        {
            var nightly = Schedule("30 2 * * *", "Europe/Zurich");
            var other = await ConnectAsync();
            var jobs = new List<JobRecord>();
            for (var now = start; now < start.AddDays(3); now = now.AddMinutes(30))
            {
                await Task.WhenAll(nightly.ServeAsync(Client, now, default), nightly.ServeAsync(other, now, default));
                jobs.AddRange(await RunAsync());
            }

            Assert.Equal(3, jobs.Count);
            // Neither an outage nor days without a worker give more than one job.
            foreach (var day in new[] { 10, 11, 12 })
                await nightly.ServeAsync(Client, start.AddDays(day), default);
            Assert.Single(await RunAsync());
            Assert.Empty(await RunAsync());
        });

    [Theory]
    [InlineData("0 2 * * *", "UTC", false)]
    [InlineData("0 2 * * *", "UTC", true)]
    [InlineData("0 1 * * *", "Atlantic/Cape_Verde", false)]
    public void Changed_schedule_does_not_run_again_at_once(string cron, string zone, bool hasOnlyProgress) =>
        Time.Run(async () =>
        {
            var before = Schedule("0 1 * * *");
            Assert.Empty(await ServeAsync(before, hours: 0));
            Assert.Equal(["job@2027-01-04T01:00:00Z"], await ServeAsync(before, hours: 1));
            // 1.0.0-rc.3 doesn't store its expression.
            if (hasOnlyProgress)
                await Client.RunAsync(t => t.DeleteAsync(_queue.Store.Table.KeyOf("expressions", "job")));

            var after = Schedule(cron, zone);
            Assert.Empty(await ServeAsync(after, hours: 15));
            Assert.Empty(await ServeAsync(after, hours: 25));
            Assert.Equal(["job@2027-01-05T02:00:00Z"], await ServeAsync(after, hours: 26));
        });

    [Fact]
    public void Expression_that_a_short_deployment_has_replaced_misses_nothing() =>
        Time.Run(async () =>
        {
            await ServeAsync(Schedule("0 1 * * *"), hours: 0);
            await ServeAsync(Schedule("0 0 1 6 *"), hours: 0);
            Assert.Empty(await ServeAsync(Schedule("0 0 1 7 *"), hours: 2));
        });

    [Fact]
    public void Snoozed_occurrence_does_not_stand_for_later_ones() =>
        Time.Run(async () =>
        {
            var hourly = Schedule("@hourly");
            await ServeAsync(hourly, hours: 0);
            await hourly.ServeAsync(Client, _midnight.AddHours(1), default);
            await SnoozeAsync(Assert.Single(await ClaimAsync()));
            Assert.Equal(["job@2027-01-04T02:00:00Z"], await ServeAsync(hourly, hours: 2));
        });

    [Fact]
    public void Occurrences_during_a_run_become_one_job_that_starts_after_it() =>
        Time.Run(async () =>
        {
            var hourly = Schedule("@hourly");
            await ServeAsync(hourly, hours: 0);
            await hourly.ServeAsync(Client, _midnight.AddHours(1), default);
            var slow = Assert.Single(await ClaimAsync());
            foreach (var hours in new[] { 2, 3, 4 })
                Assert.Empty(await ServeAsync(hourly, hours));

            await _queue.Store.CompleteAllAsync(Client, [slow]);

            Assert.Equal("job@2027-01-04T02:00:00Z", Assert.Single(await RunAsync()).Id);
            Assert.Empty(await RunAsync());
        });

    [Fact]
    public void Series_goes_on_if_its_running_job_vanishes_without_advancing_it() =>
        Time.Run(async () =>
        {
            var hourly = Schedule("@hourly");
            await ServeAsync(hourly, hours: 0);
            await hourly.ServeAsync(Client, _midnight.AddHours(1), default);
            var running = Assert.Single(await ClaimAsync());
            Assert.Empty(await ServeAsync(hourly, hours: 2));
            await Client.RunAsync(t => t.DeleteAsync(_queue.Store.Table.RecordOf(running.Id)));

            await hourly.ServeAsync(Client, _midnight.AddHours(3), default);

            List<JobRecord> jobs = [.. await RunAsync(), .. await RunAsync()];
            Assert.Equal("job@2027-01-04T02:00:00Z", jobs[0].Id);
        });

    /// <summary>
    /// Deploys expressions at random, with overlaps, outages, rollbacks and times without a worker. Only the
    /// occurrences of the expressions in force become jobs, and all of them do.
    /// </summary>
    [Theory]
    [MemberData(nameof(Seeds))]
    public void Jobs_follow_the_expressions_that_were_in_force(int seed) =>
        Time.Run(async () =>
        {
            var random = new Random(seed);
            int[] periods = [7, 11, 20, 30];
            var schedules = periods.ToDictionary(period => period, period => Schedule($"*/{period} * * * *"));
            int[] inForce = [];
            var missed = new HashSet<int>();
            var isWaiting = false;
            var now = _midnight;
            for (var phase = 0; phase < 30; phase++)
            {
                var running = random.GetItems(periods, random.Next(3)).Distinct().ToArray();
                var hasWorker = random.Next(4) > 0;
                for (var end = now.AddMinutes(random.Next(4, 25)); now < end; now = now.AddSeconds(30))
                {
                    // An expression applies from its first visit on, and through an outage that follows it.
                    missed.UnionWith(inForce.Where(period => now.Second == 0 && now.Minute % period == 0));
                    if (running.Length == 0)
                        continue;
                    random.Shuffle(running);
                    // A new expression makes up for the others, unless one of those has visited first.
                    var isDue = inForce.Contains(running[0]) ? missed.Overlaps(running) : missed.Count > 0;
                    isWaiting |= isDue;
                    missed.Clear();
                    inForce = running;

                    foreach (var period in running)
                        await schedules[period].ServeAsync(Client, now, default);
                    if (!hasWorker)
                        continue;
                    var jobs = await ClaimAsync();
                    Assert.True(jobs.Count == (isWaiting ? 1 : 0), $"{jobs.Count} jobs at {now:T}");
                    isWaiting = false;
                    foreach (var job in jobs)
                        await (
                            random.Next(2) == 0 ? SnoozeAsync(job) : (Task)_queue.Store.CompleteAllAsync(Client, [job])
                        );
                }
            }
        });

    [Fact]
    public void Interval_has_no_gap_when_Irish_clocks_go_back() =>
        Time.Run(async () =>
        {
            var quarterly = Schedule("*/15 * * * *", "Europe/Dublin");
            var start = DateTimeOffset.Parse("2027-10-30T23:00Z", CultureInfo.InvariantCulture);
            for (var now = start; now < start.AddHours(5); now = now.AddMinutes(15))
                Assert.Equal(now.AddMinutes(15), await quarterly.ServeAsync(Client, now, default));
        });

    /// <summary>Compares each occurrence of a year with what the zone's clocks show.</summary>
    [Theory]
    [InlineData("Europe/Dublin")]
    [InlineData("Europe/Zurich")]
    [InlineData("Africa/Casablanca")]
    [InlineData("America/Santiago")]
    [InlineData("Australia/Lord_Howe")]
    [InlineData("Antarctica/Troll")]
    public void Skipped_times_occur_once_and_repeated_ones_twice_only_in_intervals(string zoneId)
    {
        var zone = TimeZoneInfo.FindSystemTimeZoneById(zoneId);
        var step = TimeSpan.FromMinutes(15);
        Expect("*/15 * * * *", isInterval: true, _ => true);
        Expect("@hourly", isInterval: true, local => local.Minute == 0);
        Expect("@daily", isInterval: false, local => local.TimeOfDay == TimeSpan.Zero);
        Expect("45 1-2 * * *", isInterval: true, local => local is { Hour: 1 or 2, Minute: 45 });
        Expect("45 1,2,23 * * *", isInterval: false, local => local is { Hour: 1 or 2 or 23, Minute: 45 });
        Expect("0 2 1 1,7 *", isInterval: false, local => local is { Month: 1 or 7, Day: 1, Hour: 2, Minute: 0 });

        void Expect(string cron, bool isInterval, Func<DateTime, bool> matches)
        {
            var times = new CronTimes(cron, zone);
            var next = times.NextAfter(_midnight);
            var latest = TimeZoneInfo.ConvertTime(_midnight, zone).DateTime;
            for (var now = _midnight + step; now.Year == _midnight.Year; now += step)
            {
                var local = TimeZoneInfo.ConvertTime(now, zone).DateTime;
                var occurs = isInterval && matches(local);
                for (; latest < local; latest += step)
                    occurs |= matches(latest + step);
                if (!occurs)
                    continue;
                Assert.Equal((cron, now), (cron, next));
                next = times.NextAfter(now);
            }
        }
    }

    [Theory]
    [InlineData("", "is no cron expression")]
    [InlineData("every day", "is no cron expression")]
    [InlineData("H 3 * * *", "is no cron expression")]
    [InlineData("0 0 30 2 *", "never occurs")]
    [InlineData("0 3 1 * 1", "1#1")]
    [InlineData("0 0 3 1-7 * WED", "1#1")]
    [InlineData("0\t3\t1,15\t*\tmon-fri", "1#1")]
    public void Invalid_or_ambiguous_schedule_is_refused(string cron, string reason) =>
        Assert.Contains(reason, Assert.Throws<ArgumentException>(() => Schedule(cron)).Message);

    [Theory]
    [InlineData("0 3 * * 1#1", "2027-02-01T03:00Z")]
    [InlineData("0 3 13 * 5#2", "2027-08-13T03:00Z")]
    [InlineData("0 3 L * 0", "2027-01-31T03:00Z")]
    [InlineData("0 3 */2 * 1", "2027-01-11T03:00Z")]
    [InlineData("0 0 3 1 * ?", "2027-02-01T03:00Z")]
    public void Days_that_have_one_meaning_are_accepted(string cron, DateTimeOffset next) =>
        Assert.Equal(next, Time.Run(() => Schedule(cron).ServeAsync(Client, _midnight.AddDays(1), default)));

    private RecurringJob<Mail> Schedule(string cron, string zone = "UTC") =>
        new(_queue, "job", cron, TimeZoneInfo.FindSystemTimeZoneById(zone), new("all"));

    /// <returns>The ids of the jobs that then start.</returns>
    private async Task<List<string>> ServeAsync(RecurringJob<Mail> schedule, int hours)
    {
        await schedule.ServeAsync(Client, _midnight.AddHours(hours), default);
        return (await RunAsync()).ConvertAll(job => job.Id);
    }

    private async Task<List<JobRecord>> ClaimAsync() =>
        (await new JobClaim(_queue.Store.Table, TimeSpan.FromSeconds(30), default).RunAsync(Client, () => 10)).Jobs;

    /// <summary>Claims the jobs that may start, and completes them.</summary>
    private async Task<List<JobRecord>> RunAsync()
    {
        var jobs = await ClaimAsync();
        await _queue.Store.CompleteAllAsync(Client, jobs);
        return jobs;
    }

    private Task<bool> SnoozeAsync(JobRecord job) =>
        _queue.Store.EndAsync(Client, job, now => new JobEvent.HandBack(job.Claim, now.AddDays(1)), default);

    private sealed record Mail(string To);
}
