using TiKvActors.Placement;
using TiKvActors.Protocol;

namespace TiKvActors.Simulation.Timestamps;

/// <summary>A machine: its two clocks, and at most one incarnation of PD.</summary>
internal sealed class OracleNode(World world, int id, double rate, TimeSpan origin)
{
    public const long Epoch = 1_700_000_000_000;

    private JournalTailTracker? _journal;

    public int Id => id;

    public double Rate => rate;

    /// <summary>Whether the machine is cut off from the journal, in both directions.</summary>
    public bool IsCut { get; set; }

    /// <summary>The error of the wall clock, in milliseconds.</summary>
    public long WallError { get; set; }

    public OracleIncarnation? Incarnation { get; set; }

    /// <summary>What the node's meta group member knows about the journal.</summary>
    public JournalTailTracker Journal => _journal ??= new JournalTailTracker(() => Monotonic);

    /// <summary>The monotonic clock. Its rate differs between machines, and so does its origin.</summary>
    public TimeSpan Monotonic => origin + (Uptime.Now * rate);

    public Uptime Uptime { get; } = new(world);

    /// <summary>
    /// Leases must be safe if one clock fails: even nodes get suspended, and the wall clocks of odd nodes jump.
    /// </summary>
    public bool HasGoodWallClock => id % 2 == 0;

    public LeaseClockReading LeaseNow =>
        new(Monotonic, DateTimeOffset.UnixEpoch.AddMilliseconds(HasGoodWallClock ? 0 : WallError) + world.Now);

    public long Wall
    {
        get
        {
            HighestError = Math.Max(HighestError, WallError);
            return Epoch + (long)world.Now.TotalMilliseconds + WallError;
        }
    }

    /// <summary>The highest error that the wall clock had when it was read, in milliseconds.</summary>
    public long HighestError { get; private set; }

    public TimeSpan ToTrue(TimeSpan monotonic) => monotonic / rate;
}
