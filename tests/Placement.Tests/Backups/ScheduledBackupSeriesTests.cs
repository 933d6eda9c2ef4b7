using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Tests.Backups;

public sealed class ScheduledBackupSeriesTests
{
    private const long Day = TimeSpan.MillisecondsPerDay;

    /// <summary>A later version must recognize the backups of this one.</summary>
    [Fact]
    public void Name_has_the_schedule_the_time_and_a_tag() =>
        Assert.Equal("daily-19700102-000001-3f3f81cf", Series().NameAt(Day + 1999));

    [Theory]
    [InlineData(0, 0)]
    [InlineData(9, 0)]
    [InlineData(1, 0, 1, 2, 3, 7)]
    [InlineData(3, 0, 1, 2)]
    [InlineData(0, 1, 1, 2, 3, 7)]
    [InlineData(0, 7, 1, 2)]
    [InlineData(4, 1, 1)]
    [InlineData(1, 5, 1, 2, 3)]
    public void Backup_expires_when_neither_its_rank_nor_its_age_keeps_it(int count, int days, params int[] expired)
    {
        var series = Series(count, days);
        int[] stored = [3, 1, 10, 7, 2];
        Assert.Equal(expired.Select(NameOn), series.Expired([.. stored.Select(NameOn)], [], NameOn(10)));

        string NameOn(int day) => series.NameAt(day * Day);
    }

    [Fact]
    public void Backups_of_others_and_later_ones_are_neither_deleted_nor_counted()
    {
        var series = Series(count: 2);
        var old = series.NameAt(Day);
        var previous = series.NameAt(2 * Day);
        var current = series.NameAt(5 * Day);
        string[] names =
        [
            old,
            previous,
            current,
            series.NameAt(6 * Day),
            "daily",
            "daily-19700101-000000",
            $"{old}.copy",
            Series(cluster: 43).NameAt(3 * Day),
            Series(keyspace: "shop").NameAt(0),
            Series(name: "daily-2").NameAt(0),
            Series(name: "Daily").NameAt(0),
        ];
        Assert.Equal([old], series.Expired(names, [], current));
        Assert.Equal([old, previous], series.Abandoned(names, current));
    }

    [Fact]
    public void Damaged_backup_expires_but_does_not_take_the_place_of_a_good_one()
    {
        var series = Series(count: 2);
        var names = Enumerable.Range(0, 4).Select(day => series.NameAt(day * Day)).ToList();
        Assert.Equal(
            [names[0]],
            series.Expired(complete: [names[1]], damaged: [names[0], names[2]], current: names[3])
        );
    }

    private static ScheduledBackupSeries Series(
        int count = 0,
        int days = 0,
        ulong cluster = 42,
        string name = "daily",
        string keyspace = ""
    ) =>
        new(
            cluster,
            new BackupScheduleSpec
            {
                Name = name,
                Keyspace = keyspace,
                KeepCount = count,
                KeepMillis = days * Day,
            }
        );
}
