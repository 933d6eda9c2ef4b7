using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Tests.Terminal;

/// <summary>Tests when <c>ctl unsafe recover</c> and <c>ctl config set --wait</c> stop waiting.</summary>
public sealed class StallDetectorTests
{
    [Fact]
    public void Numbers_that_go_up_and_down_are_no_progress() =>
        Assert.Equal(4, FirstStalled([0, 3], [0, 5], [0, 4], [1, 3], [0, 3], [0, 6]));

    [Fact]
    public void Work_that_turns_into_other_work_is_progress() =>
        Assert.Equal(
            -1,
            FirstStalled(
                [3, 0, 0],
                [3, 0, 0],
                [0, 9, 0],
                [0, 9, 0],
                [1, 5, 4],
                [0, 0, 9],
                [0, 0, 9],
                [0, 0, 8],
                [0, 0, 1]
            )
        );

    /// <summary>Records one state a second, with a timeout of three seconds.</summary>
    private static int FirstStalled(params long[][] states)
    {
        var clock = new VirtualTime();
        var progress = new StallDetector(TimeSpan.FromSeconds(3), clock);
        return Array.FindIndex(states, state =>
        {
            clock.Pass(TimeSpan.FromSeconds(1));
            return progress.HasStalled(state);
        });
    }
}
