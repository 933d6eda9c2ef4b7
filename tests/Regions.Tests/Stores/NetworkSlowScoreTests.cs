using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Regions.Tests.Stores;

public class NetworkSlowScoreTests
{
    private const int Fast = 2,
        Slow = 700;

    private readonly NetworkSlowScore _score = new();
    private TimeSpan _now;

    [Fact]
    public void Score_rises_while_all_stores_answer_slowly_and_falls_afterwards()
    {
        Assert.Equal(SlowScore.Worst, ScoreAfter(seconds: 90, Slow, Slow));
        Assert.Equal(SlowScore.Best, ScoreAfter(seconds: 330, Fast, Fast));
    }

    [Fact]
    public void Slow_network_of_another_store_does_not_raise_the_score() =>
        Assert.Equal(SlowScore.Best, ScoreAfter(seconds: 90, Fast, Slow));

    [Fact]
    public void Stores_that_do_not_respond_do_not_raise_the_score() =>
        Assert.Equal(SlowScore.Best, ScoreAfter(seconds: 90));

    /// <param name="roundTrips">The milliseconds after which each store responds, ascending.</param>
    private int ScoreAfter(int seconds, params int[] roundTrips)
    {
        for (var end = _now + TimeSpan.FromSeconds(seconds); _now < end; _now += TimeSpan.FromSeconds(3))
        {
            foreach (var roundTrip in roundTrips)
                _score.Answered(_now, _now + TimeSpan.FromMilliseconds(roundTrip));
        }

        return _score.At(_now);
    }
}
