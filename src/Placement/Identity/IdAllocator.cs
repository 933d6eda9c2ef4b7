using Google.Protobuf;
using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Identity;

/// <summary>
/// Issues the ids of stores, regions and peers. One event reserves a window of ids, so most ids need no write. Compare
/// PD's pkg/id.
/// </summary>
internal sealed class IdAllocator(uint windowSize)
{
    /// <summary>
    /// Invariant: <c>_nextId &lt;= WindowEnd + 1</c> once the events of the last response are applied. Not durable.
    /// </summary>
    private ulong _nextId = 1;

    /// <summary>The highest id that is reserved durably.</summary>
    public ulong WindowEnd { get; set; }

    /// <summary>
    /// Skips the rest of the last window, because an earlier incarnation may have issued some of its ids.
    /// </summary>
    public void SkipWindow() => _nextId = WindowEnd + 1;

    /// <summary>
    /// Takes consecutive ids, and returns the first. They may be used once <paramref name="events"/> are durable.
    /// </summary>
    public ulong Take(uint count, List<IMessage> events)
    {
        var first = _nextId;
        _nextId += count;
        var last = first + count - 1;
        if (last > WindowEnd && !events.OfType<IdWindowExtended>().Any(e => e.End >= last))
            events.Add(new IdWindowExtended { End = last + windowSize });
        return first;
    }

    internal void Allocate(AllocIDRequest request, PdCall<AllocIDResponse> call)
    {
        var count = Math.Max(request.Count, 1);
        // As in TiKV's PD, the response contains the highest id of the batch.
        call.Response.Id = Take(count, call.Events) + count - 1;
        call.Response.Count = count;
    }
}
