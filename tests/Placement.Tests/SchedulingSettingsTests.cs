using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Tests;

public sealed class SchedulingSettingsTests
{
    [Theory]
    [InlineData("30m", 1800)]
    [InlineData("30 m", 1800)]
    [InlineData("30m0s", 1800)]
    [InlineData("1h30m", 5400)]
    [InlineData("1.5h", 5400)]
    [InlineData("2d", 172_800)]
    [InlineData("1m500ms", 60.5)]
    [InlineData("500000µs", 0.5)]
    [InlineData("0", 0)]
    [InlineData("0h0m0s", 0)]
    public void Time_is_read_as_in_the_configuration_file_or_as_in_Go(string text, double seconds) =>
        Assert.Equal(TimeSpan.FromSeconds(seconds), Read(text));

    [Theory]
    [InlineData("30")]
    [InlineData("1h30")]
    [InlineData("-1m")]
    [InlineData("m")]
    [InlineData("1w")]
    [InlineData("99999999999999999999h")]
    public void Other_times_are_refused(string text) =>
        Assert.Contains("a duration such as", Assert.Throws<ArgumentException>(() => Read(text)).Message);

    private static TimeSpan Read(string text) =>
        SchedulingSettings.Change(new SchedulingConfig(), "split-merge-interval", text).SplitMergeInterval;
}
