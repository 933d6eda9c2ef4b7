namespace TiKvActors.Regions.Feeds;

/// <summary>What all streams of one user take from a hub. Users share the hub fairly.</summary>
internal sealed class FeedUser(FeedSettings settings)
{
    /// <summary>A user may have this many times the subscriptions that it leaves to the others.</summary>
    private const int ShareFactor = 4;

    private long _fanOut;

    /// <summary>The sum of <see cref="Subscription.Weight"/>.</summary>
    public long Weight { get; set; }

    /// <summary>The windows whose subscriptions are not all live, in scheduling order.</summary>
    public Queue<FlowControlWindow> Starting { get; } = [];

    /// <param name="totalWeight">The weight of all users.</param>
    public bool MaySubscribe(long totalWeight) => Weight < ShareFactor * (settings.MaxSubscriptions - totalWeight);

    /// <summary>Counts a write that is offered to one of the user's subscriptions.</summary>
    /// <returns>False if there were too many since the last tick.</returns>
    public bool TryFanOut()
    {
        _fanOut++;
        return _fanOut <= settings.MaxFanOut;
    }

    public void Tick() => _fanOut = 0;
}
