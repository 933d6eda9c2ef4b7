using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Protocol;

namespace TiKvActors.Coprocessor.Jobs;

/// <summary>
/// An FM sketch, which estimates the number of distinct values (Flajolet and Martin, 1985). It keeps the hashes that
/// end in some zero bits, and requires one more zero bit whenever there are too many. TiDB merges the sketches of all
/// regions, so all stores must use the same hash function. Compare TiKV's src/coprocessor/statistics/fmsketch.rs.
/// </summary>
internal sealed class FmSketchBuilder(long maxHashes)
{
    private readonly HashSet<ulong> _hashes = new(SeededHashComparer.Instance);
    private ulong _mask;

    public long MemoryBytes => 32L * _hashes.Count;

    public void Add(ulong hash)
    {
        if ((hash & _mask) != 0 || !_hashes.Add(hash) || _hashes.Count <= maxHashes)
            return;
        _mask = _mask << 1 | 1;
        _hashes.RemoveWhere(kept => (kept & _mask) != 0);
    }

    public FMSketch ToMessage() => new() { Mask = _mask, Hashset = { _hashes.Order() } };
}
