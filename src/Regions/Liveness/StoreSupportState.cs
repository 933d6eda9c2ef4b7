using TiKvActors.Protocol;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Liveness;

/// <summary>
/// The liveness support between this store and one other, in both directions. Only <see cref="Received"/> and
/// <see cref="Space"/> are thread-safe.
/// </summary>
/// <param name="incarnation">The random id of this start of the store.</param>
internal sealed class StoreSupportState(RaftConfig config, ulong incarnation)
{
    private volatile LivenessSupport _received = LivenessSupport.None;
    private volatile StoreSpace _space = StoreSpace.Unlimited;

    /// <summary>Epochs are counted from the incarnation, so that those of earlier starts don't return.</summary>
    private ulong _epochsBegun;

    /// <summary>The other store may rely on <see cref="GivenEpoch"/> until this time.</summary>
    private TimeSpan _givenUntil;

    // The newest heartbeat of the other store: its sender, its send time by that store's clocks, and its arrival here.
    private ulong _otherIncarnation;
    private long _otherSentAt;
    private long _otherWallSentAt;
    private TimeSpan _heardAt;

    /// <summary>The send time of the newest heartbeat that has reached the other store.</summary>
    private long _echoed = long.MinValue;
    private int _ticksSinceEcho;

    public LivenessSupport Received => _received;

    /// <summary>The disk space that the other store has reported last.</summary>
    public StoreSpace Space => _space;

    /// <summary>The epoch in which this store supports the other one; 0 if it doesn't.</summary>
    public ulong GivenEpoch { get; private set; }

    /// <summary>True if no heartbeat has completed a round trip for an election timeout.</summary>
    public bool IsSilent { get; private set; } = true;

    public StoreHeartbeat MakeHeartbeat(TimeSpan now, long wallTicks)
    {
        var heartbeat = new StoreHeartbeat
        {
            Incarnation = incarnation,
            SentAt = now.Ticks,
            WallSentAt = wallTicks,
            EchoedIncarnation = _otherIncarnation,
            EchoedSentAt = _otherSentAt,
            EchoedWallSentAt = _otherWallSentAt,
            EchoDelay = (now - _heardAt).Ticks,
        };
        if (IsSilent)
            return heartbeat;

        heartbeat.Epoch = GivenEpoch;
        heartbeat.Duration = config.ElectionTimeout.Ticks;
        _givenUntil = _heardAt + config.ElectionTimeout;
        return heartbeat;
    }

    /// <returns>False if the heartbeat is ignored.</returns>
    public bool Receive(StoreHeartbeat heartbeat, TimeSpan now)
    {
        // An epoch is for one process. The next one waits until it is withdrawn.
        var isIgnored = heartbeat.Incarnation == _otherIncarnation ? heartbeat.SentAt < _otherSentAt : GivenEpoch != 0;
        if (isIgnored)
            return false;

        _otherIncarnation = heartbeat.Incarnation;
        _otherSentAt = heartbeat.SentAt;
        _otherWallSentAt = heartbeat.WallSentAt;
        _heardAt = now;
        if (heartbeat.Vitals is { } vitals)
            _space = new StoreSpace(vitals.FreeBytes, vitals.ReserveBytes);
        if (heartbeat.EchoedIncarnation == incarnation)
            ReceiveEcho(heartbeat);
        return true;
    }

    private void ReceiveEcho(StoreHeartbeat heartbeat)
    {
        if (heartbeat.EchoedSentAt > _echoed)
        {
            _echoed = heartbeat.EchoedSentAt;
            _ticksSinceEcho = 0;
            IsSilent = false;
            if (GivenEpoch == 0)
            {
                _epochsBegun++;
                GivenEpoch = incarnation + _epochsBegun;
            }
        }

        if (IsSilent)
            return;
        var duration = TimeSpan.FromTicks(heartbeat.Duration) * (1 - config.ClockDriftBound);
        _received = new LivenessSupport(
            heartbeat.Epoch,
            TimeSpan.FromTicks(heartbeat.EchoedSentAt) + duration,
            heartbeat.EchoedWallSentAt + duration.Ticks
        );
    }

    /// <summary>
    /// Counts a tick without a heartbeat, and withdraws the support for an unresponsive store once it has expired.
    /// </summary>
    public void Tick(TimeSpan now)
    {
        if (!IsSilent)
        {
            _ticksSinceEcho++;
            if (_ticksSinceEcho < config.TimeoutTicks)
                return;
            IsSilent = true;
            _received = LivenessSupport.None;
        }

        if (now >= _givenUntil)
            GivenEpoch = 0;
    }
}
