using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tables;

/// <summary>
/// The ranges whose regions PD neither balances nor merges, because TiDB is writing an index or a table there. Repairs
/// continue. Not durable: TiDB renews its pauses, and a move only makes it write some rows again.
/// </summary>
internal sealed class PausedRanges
{
    private const int MaxCount = 1000;

    private readonly Dictionary<string, (PausedRange Range, TimeSpan EndsAt)> _byId = [];

    public bool Overlaps(Region region, TimeSpan now)
    {
        foreach (var (range, endsAt) in _byId.Values)
        {
            if (now < endsAt && KeyRanges.Overlaps(range.StartKey, range.EndKey, region.StartKey, region.EndKey))
                return true;
        }

        return false;
    }

    internal void Change(PauseRangesRequest request, PdCall<PauseRangesResponse> call)
    {
        var expired = _byId.Where(entry => entry.Value.EndsAt <= call.Now).Select(entry => entry.Key);
        foreach (var id in request.Resume.Concat(expired).ToList())
            _byId.Remove(id);
        if (request.Pause is not { } range)
            return;
        if (_byId.Count < MaxCount || _byId.ContainsKey(range.Id))
            _byId[range.Id] = (range, call.Now + TimeSpan.FromSeconds(range.TtlSeconds));
        else
            call.FailInvalid($"{MaxCount} ranges are already paused");
    }
}
