using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Regions.Feeds;

namespace TiKvActors.Regions.Tests.Feeds;

public sealed class RangeIndexTests
{
    [Fact]
    public void Index_finds_the_same_ranges_as_a_search_through_all()
    {
        var random = new Random(1);
        var index = new RangeIndex<Range>();
        var found = new List<Range>();
        for (var step = 0; step < 2000; step++)
        {
            var start = (byte)random.Next(100);
            var end = random.Next(50) == 0 ? ByteString.Empty : ByteString.CopyFrom((byte)(start + random.Next(1, 9)));
            if (random.Next(3) == 0)
                index.RemoveAll(range => range.Start[0] == start);
            else
                index.Add(new Range(ByteString.CopyFrom(start), end));
            byte[] key = [(byte)random.Next(120)];

            index.Find(key, found);

            Assert.Equal(index.All.Where(range => RegionKeys.Contains(range.Start.Span, range.End.Span, key)), found);
        }
    }

    private sealed record Range(ByteString Start, ByteString End) : IKeyRange;
}
