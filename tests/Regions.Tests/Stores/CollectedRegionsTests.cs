using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Tests.Stores;

/// <summary>Tests which regions a store scans for old versions.</summary>
public sealed class CollectedRegionsTests
{
    private readonly CollectedRegions _regions = new();
    private long _leaderships = 3;
    private readonly Dictionary<ulong, ulong> _applied = new()
    {
        [1] = 10,
        [2] = 20,
        [3] = 30,
    };

    [Fact]
    public void Unchanged_region_is_scanned_for_garbage_only_once()
    {
        Assert.Equal([1, 2, 3], Look(safePoint: 100));
        Assert.Empty(Look(safePoint: 100));
        Assert.Empty(Look(safePoint: 200));
    }

    [Fact]
    public void Region_with_new_writes_is_scanned_again_at_the_next_safe_point()
    {
        Look(safePoint: 100);
        _applied[2]++;
        Assert.Empty(Look(safePoint: 100));
        Assert.Equal([2], Look(safePoint: 200));
    }

    [Fact]
    public void Region_with_versions_that_become_garbage_later_is_scanned_again()
    {
        Assert.Equal([1, 2, 3], Look(safePoint: 100, moreLaterIn: 3));
        Assert.Empty(Look(safePoint: 100));
        Assert.Equal([3], Look(safePoint: 200, moreLaterIn: 3));
        Assert.Equal([3], Look(safePoint: 300));
        Assert.Empty(Look(safePoint: 400));
    }

    [Fact]
    public void Region_that_was_led_elsewhere_is_scanned_again()
    {
        Look(safePoint: 100);
        Assert.Empty(Look(safePoint: 200, led: [1]));
        _leaderships += 2;
        Assert.Equal([2, 3], Look(safePoint: 200));
    }

    [Fact]
    public void Region_without_a_peer_on_this_store_is_skipped()
    {
        _applied.Remove(2);
        Assert.Equal([1, 3], Look(safePoint: 100));
    }

    [Fact]
    public void Region_whose_scan_has_failed_is_scanned_again()
    {
        _regions.Begin([1], _leaderships, safePoint: 100);
        Assert.NotNull(_regions.Next(id => _applied[id]));
        Assert.Equal([1], Look(safePoint: 100, led: [1]));
    }

    [Fact]
    public void Regions_are_not_listed_while_nothing_changes()
    {
        Look(safePoint: 100);
        Look(safePoint: 200);
        Assert.Empty(
            Look(safePoint: 200, led: _applied.Keys.Where(_ => throw new InvalidOperationException("listed")))
        );
    }

    /// <returns>The regions that were scanned.</returns>
    private List<ulong> Look(ulong safePoint, ulong moreLaterIn = 0, IEnumerable<ulong>? led = null)
    {
        var looked = new List<ulong>();
        _regions.Begin(led ?? [1, 2, 3], _leaderships, safePoint);
        while (_regions.Next(id => _applied.TryGetValue(id, out var applied) ? applied : null) is { } next)
        {
            var (id, at, applied) = next;
            Assert.Equal(safePoint, at);
            _regions.Done(id, at, applied, moreLater: id == moreLaterIn);
            looked.Add(id);
        }

        return looked;
    }
}
