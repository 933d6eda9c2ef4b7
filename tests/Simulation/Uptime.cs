namespace TiKvActors.Simulation;

/// <summary>The true time without the suspensions of one machine. Its monotonic clock counts only this time.</summary>
internal sealed class Uptime(World world)
{
    private TimeSpan _suspended;
    private TimeSpan _resumesAt;

    public TimeSpan Now => world.Now - _suspended + Rest;

    private TimeSpan Rest => _resumesAt > world.Now ? _resumesAt - world.Now : TimeSpan.Zero;

    public void Suspend(TimeSpan length)
    {
        world.Coverage.Count("fault: suspension");
        Resume();
        _suspended += length;
        _resumesAt = world.Now + length;
    }

    public void Resume()
    {
        _suspended -= Rest;
        _resumesAt = world.Now;
    }
}
