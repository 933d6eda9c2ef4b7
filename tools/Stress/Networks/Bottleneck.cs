namespace TiKvActors.Stress.Networks;

/// <summary>The FIFO queue in front of one direction of a narrow link. Pure, and not thread-safe.</summary>
internal sealed class Bottleneck
{
    private TimeSpan _idleAt;

    /// <summary>Returns how long the link needs to send what is queued.</summary>
    public TimeSpan Backlog(TimeSpan now) => _idleAt > now ? _idleAt - now : TimeSpan.Zero;

    /// <summary>Queues data, and returns the time until its last byte is sent.</summary>
    /// <param name="megabits">The link's rate in Mbit/s.</param>
    public TimeSpan Enqueue(int bytes, double megabits, TimeSpan now)
    {
        var delay = Backlog(now) + TimeSpan.FromMicroseconds(8.0 * bytes / megabits);
        _idleAt = now + delay;
        return delay;
    }
}
