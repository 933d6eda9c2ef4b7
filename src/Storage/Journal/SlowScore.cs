namespace TiKvActors.Storage.Journal;

/// <summary>
/// Measures how slow a disk's writes or a network's round trips are, on TiKV's scale from 1 (good) to 100; clients
/// avoid a store from 80 on. Each round of 10 seconds with slow writes multiplies the score by up to two. Each round
/// without slow writes lowers it by a thirtieth of the scale, so even the worst score is back at 1 after five minutes.
/// Has no clock and does no I/O. Not thread-safe. Compare TiKV's components/health_controller/src/slow_score.rs.
/// </summary>
internal sealed class SlowScore
{
    public const int Best = 1;
    public const int Worst = 100;

    private const double Recovery = (Worst - Best) / 30.0;

    /// <summary>The share of slow writes that doubles the score.</summary>
    private const double ShareThatDoubles = 0.1;

    private static readonly TimeSpan _slow = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan _round = TimeSpan.FromSeconds(10);

    private double _score = Best;
    private TimeSpan _roundBegan;
    private int _writes;
    private int _slowWrites;

    /// <summary>Counts a write, or another operation that should take far less than half a second.</summary>
    /// <param name="now">Time since a fixed start; must never decrease.</param>
    public void Record(TimeSpan took, TimeSpan now)
    {
        EndRounds(now);
        _writes++;
        if (took >= _slow)
            _slowWrites++;
    }

    public int At(TimeSpan now)
    {
        EndRounds(now);
        return (int)Math.Round(_score);
    }

    private void EndRounds(TimeSpan now)
    {
        var rounds = Math.Floor((now - _roundBegan) / _round);
        if (rounds < 1)
            return;
        if (_slowWrites > 0)
        {
            _score = Math.Min(Worst, _score * (1 + Math.Min(1, _slowWrites / (_writes * ShareThatDoubles))));
            rounds--;
            _roundBegan += _round;
        }

        _score = Math.Max(Best, _score - (rounds * Recovery));
        _roundBegan += rounds * _round;
        _writes = 0;
        _slowWrites = 0;
    }
}
