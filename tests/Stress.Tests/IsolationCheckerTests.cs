using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Tests;

/// <summary>
/// Tests the checker with a history for each anomaly, and with correct histories. Each string describes a transaction:
/// its name (with ? if its outcome is unknown, with - if it was rolled back), what it read (<c>x=1</c>; <c>x!1</c> if
/// it also locked the key; <c>x=1,2</c> for a list), and what it wrote or appended (<c>x+3</c>).
/// </summary>
public class IsolationCheckerTests
{
    [Theory]
    [InlineData("one after the other", "A x= x+1", "B x=1 y= y+2", "R x=1 y=2")]
    [InlineData("who locks reads the newest", "A x! y! x+1", "B x!1 y! y+2", "R x=1 y=2")]
    [InlineData("a reader between two writers", "A x= x+1 y+2", "R x=1 y=2", "B x=1 x+3", "S x=1,3 y=2")]
    [InlineData("nobody saw it: it was not committed", "A? x= x+1", "B x= x+2", "R x=2")]
    [InlineData("somebody saw it: it was committed", "A? x= x+1 y+2", "B x=1 x+3", "R x=1,3 y=2")]
    [InlineData("rolled back", "A- x= x+1", "B x= x+2", "R x=2")]
    [InlineData(
        "a locked reader that was rolled back read at two times",
        "A- x! y!2 z+3",
        "B x= y= x+1 y+2",
        "R x=1 y=2 z="
    )]
    [InlineData("two wrote without reading, in any order", "A x+1 y+2", "B x+3 y+4", "R x=3 y=4")]
    [InlineData("registers do not show what was there before", "A x= x+1", "B x=1 x+2", "R x=2")]
    public void Serializable_history_is_accepted(string reason, params string[] history) =>
        Assert.True(Check(history) is null, $"{reason}: {Check(history)}");

    [Theory]
    [InlineData("A x= y= x+1", "B x= y= y+2", "R x=1 y=2")]
    [InlineData("A x= y= x+1", "B y= z= y+2", "C z= x= z+3")]
    [InlineData("A x! y= x+1", "B x= y! y+2")]
    public void Write_skew_is_allowed(params string[] history)
    {
        var finding = Check(history);
        Assert.Equal(Anomaly.WriteSkew, finding?.Anomaly);
        Assert.True(finding!.IsAllowed);
    }

    [Theory]
    [InlineData(Anomaly.UnwrittenValue, "A x= x+1", "R x=2")]
    [InlineData(Anomaly.UnwrittenValue, "A x= x+1", "R x=1,1")]
    [InlineData(Anomaly.AbortedRead, "A- x= x+1", "R x=1")]
    [InlineData(Anomaly.IntermediateRead, "A x+1 x+2", "R x=1", "S x=2")]
    [InlineData(Anomaly.IntermediateRead, "A x= x+1 x+2", "R x=1", "S x=1,2")]
    [InlineData(Anomaly.IntermediateRead, "A x= x+1 x+2", "B x+3", "R x=1,3")]
    [InlineData(Anomaly.LostUpdate, "A x= x+1", "B x= x+2")]
    [InlineData(Anomaly.LostUpdate, "A x! x+1", "B x! x+2")]
    [InlineData(Anomaly.LostUpdate, "A x+1", "B x=1 x+2", "C x=1 x+3")]
    [InlineData(Anomaly.LostUpdate, "A x+1", "B x+2", "C x+3", "R x=1,2", "S x=1,3")]
    [InlineData(Anomaly.LostUpdate, "A? x= x+1 y+2", "B x= x+3", "R y=2")]
    [InlineData(Anomaly.DirtyWrite, "A x+1 y+2", "B x+3 y+4", "R x=1,3 y=4,2")]
    [InlineData(Anomaly.CircularInformationFlow, "A x+1 y=2", "B y+2 x=1")]
    [InlineData(Anomaly.ReadSkew, "A x= y= x+1 y+2", "R x= y=2")]
    [InlineData(Anomaly.ReadSkew, "A x+1 y+2", "R x= y=2")]
    [InlineData(Anomaly.ReadSkew, "A x= x+1", "B x=1 y= y+2", "R x= y=2")]
    [InlineData(Anomaly.LongFork, "A x= x+1", "B y= y+2", "R x=1 y=", "S x= y=2")]
    [InlineData(Anomaly.LockedWriteSkew, "A x! y! x+1", "B x! y! y+2")]
    [InlineData(Anomaly.LockedWriteSkew, "A x! y! x+1", "B x= y= y+2")]
    [InlineData(Anomaly.LockedWriteSkew, "A x! y! x+1", "B y! z! y+2", "C z! x! z+3")]
    internal void Forbidden_anomaly_is_found(Anomaly anomaly, params string[] history)
    {
        var finding = Check(history);
        Assert.Equal(anomaly, finding?.Anomaly);
        Assert.False(finding!.IsAllowed);
    }

    [Theory]
    [InlineData(4, null)]
    [InlineData(6, Anomaly.StaleRead)]
    internal void Transaction_that_begins_after_a_commit_must_see_it(long began, Anomaly? anomaly)
    {
        var writer = Parse("A x= x+1") with { Began = 1, Ended = 5 };
        var reader = Parse("R x=") with { Began = began, Ended = 9 };
        Assert.Equal(anomaly, IsolationChecker.Check([writer, reader])?.Anomaly);
    }

    [Theory]
    [InlineData("R x=", 4, null)]
    [InlineData("R x=", 6, Anomaly.StaleRead)]
    [InlineData("R y=", 6, Anomaly.StaleRead)]
    internal void Read_must_see_a_commit_that_an_earlier_read_has_seen(string read, long began, Anomaly? anomaly)
    {
        var writer = Parse("A x= y= x+1 y+2") with { Began = 1, Ended = 20 };
        var earlier = Parse("E x=1") with { Began = 2, Ended = 5 };
        var later = Parse(read) with { Began = began, Ended = 9 };
        Assert.Equal(anomaly, IsolationChecker.Check([writer, earlier, later])?.Anomaly);
    }

    [Fact]
    public void The_explanation_is_the_shortest_cycle() =>
        Assert.Equal(
            "A -WriteRead y-> R, R -ReadWrite x-> A".Split(", ").Order(),
            Check("A x= y= x+1 y+2", "B z= z+3", "C z=3 x=1 x+4", "R x= y=2 z=3")!.Explanation.Split(", ").Order()
        );

    private static IsolationFinding? Check(params string[] history) =>
        IsolationChecker.Check([.. history.Select(Parse)]);

    private static CheckedTransaction Parse(string line)
    {
        var words = line.Split(' ');
        var outcome = words[0][^1] switch
        {
            '?' => HistoryOutcome.Unknown,
            '-' => HistoryOutcome.Failed,
            _ => HistoryOutcome.Ok,
        };
        var found = words.Where(w => w[1..].IndexOfAny(['=', '!']) == 0);
        return new CheckedTransaction(
            words[0],
            outcome,
            [
                .. found.Select(w => new TxnRead(
                    w[..1],
                    w[2..].Split(',', StringSplitOptions.RemoveEmptyEntries),
                    w[1] == '!'
                )),
            ],
            [.. words.Where(w => w[1..].StartsWith('+')).Select(w => new TxnWrite(w[..1], w[2..]))]
        );
    }
}
