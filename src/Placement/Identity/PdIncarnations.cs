using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Identity;

/// <summary>
/// The incarnations of PD: which one is the newest, which one has the lease for timestamps, and whether this one serves
/// (docs/internals/adr/0003-pd-incarnations.md).
/// </summary>
/// <param name="self">The id of this incarnation. Must be new.</param>
/// <param name="address">The host:port of its node.</param>
internal sealed class PdIncarnations(ByteString self, string address)
{
    public ByteString Self => self;

    /// <summary>The newest incarnation whose start is durable.</summary>
    public IncarnationStarted? Newest { get; set; }

    /// <summary>
    /// The newest timestamp window. Has no lease if its incarnation was released. Null if no timestamp was ever issued.
    /// </summary>
    public TimestampWindowExtended? TimestampWindow { get; set; }

    /// <summary>The time that no issued timestamp exceeds, in Unix milliseconds.</summary>
    public long TimestampWindowEnd => TimestampWindow?.End ?? 0;

    /// <summary>The reason in the error that callers get; null while this incarnation serves. Not durable.</summary>
    public string? NotServingReason { get; set; } = "PD is starting";

    public bool IsServing => NotServingReason is null;

    public bool IsSelf(IncarnationStarted started) => started.Id == self;

    public IncarnationStarted Start() => new() { Id = self, Address = address };

    public TimestampWindowExtended ExtendTimestamps(long end, TimeSpan lease) =>
        new()
        {
            End = end,
            LeaseMillis = (ulong)Math.Ceiling(lease.TotalMilliseconds),
            IncarnationId = self,
        };

    public IncarnationReleased Release()
    {
        NotServingReason = "PD is moving to another node";
        return new IncarnationReleased { Id = self };
    }

    public void Apply(IncarnationReleased released)
    {
        // Clear only the released incarnation's own lease. An incarnation that is released soon after its start has not
        // waited for its predecessor's lease, which may still be valid.
        if (TimestampWindow is { } window && window.IncarnationId == released.Id)
            TimestampWindow = new TimestampWindowExtended { End = window.End, IncarnationId = window.IncarnationId };
    }
}
