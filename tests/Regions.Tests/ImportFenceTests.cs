using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Change = TiKvActors.Protocol.Fence.Types.Change;

namespace TiKvActors.Regions.Tests;

public sealed class ImportFenceTests
{
    /// <param name="isClosed">Whether import 5, the region's last one, still has it closed.</param>
    [Theory]
    [InlineData(false, Change.Close, 6, "closed by 6")]
    [InlineData(false, Change.Close, 5, "refused")]
    [InlineData(false, Change.Close, 4, "refused")]
    [InlineData(false, Change.Open, 6, "opened by 6")]
    [InlineData(false, Change.Open, 4, "unchanged")]
    [InlineData(false, Change.Discard, 5, "unchanged")]
    [InlineData(false, Change.Discard, 6, "opened by 6")]
    [InlineData(true, Change.Close, 5, "unchanged")]
    [InlineData(true, Change.Close, 6, "refused")]
    [InlineData(true, Change.Open, 5, "opened by 5")]
    [InlineData(true, Change.Open, 6, "unchanged")]
    [InlineData(true, Change.Discard, 4, "unchanged")]
    [InlineData(true, Change.Discard, 5, "opened by 5", true)]
    internal void Region_obeys_only_its_import_or_a_later_one(
        bool isClosed,
        Change change,
        ulong id,
        string expected,
        bool discards = false
    )
    {
        var region = new Region
        {
            RegionEpoch = new RegionEpoch { Version = 1 },
            ImportId = 5,
            IsImporting = isClosed,
        };
        var fence = new Fence { ImportId = id, Change = change };

        var (next, refusal) = ImportFence.Apply(region, fence);

        var changed = $"{(next.IsImporting ? "closed" : "opened")} by {next.ImportId}";
        var result = ReferenceEquals(next, region) ? "unchanged" : changed;
        Assert.Equal(expected, refusal is null ? result : "refused");
        Assert.Equal(expected == changed ? 2ul : 1, next.RegionEpoch.Version);
        Assert.Equal((discards, discards ? id : 0), (ImportFence.Discards(region, fence), next.GcSafePoint));
    }

    [Fact]
    public void Region_in_a_flashback_is_not_closed()
    {
        var region = RegionTransitions.WithFlashback(new Region { RegionEpoch = new RegionEpoch() }, 3);
        Assert.NotNull(
            ImportFence.Apply(region, new Fence { ImportId = 5, Change = Change.Close }).Refusal?.FlashbackInProgress
        );
    }
}
