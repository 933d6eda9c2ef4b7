using FsCheck;
using FsCheck.Fluent;
using TiKvActors.Hosting.Sharding;
using TiKvActors.Node.Sharding;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests.Sharding;

public sealed class PlacementShardsTests
{
    private static readonly RangeShardIds _four = new(4);

    /// <summary>
    /// Keys of a few different bytes, with lengths around that of the prefix, so that many pairs of keys are in the
    /// same shard or only just in different ones.
    /// </summary>
    private static readonly Gen<byte[]> _keys = Gen.Choose(0, 7)
        .SelectMany(length => Gen.Elements<byte>(0, 1, (byte)'a', 0x7F, 0x80, 0xFE, 0xFF).ArrayOf(length));

    private static readonly Gen<Place> _places =
        from mode in Gen.Elements(RangeShardIds.Raw, RangeShardIds.Txn)
        from keyspace in Gen.Elements(0u, 1u, 0xFFu, KeyspaceId.MaxValue)
        from key in _keys
        select new Place(mode, new KeyspaceId(keyspace), key);

    private sealed record Place(char Mode, KeyspaceId Keyspace, byte[] Key)
    {
        public string Shard => _four.ShardId(Mode, Keyspace, Key);

        public override string ToString() => $"{Mode} {Keyspace} {Convert.ToHexString(Key)}";
    }

    [Theory]
    [InlineData(RangeShardIds.Raw, 1u, "ab", "r00000161620000")]
    [InlineData(RangeShardIds.Raw, 0u, "", "r00000000000000")]
    [InlineData(RangeShardIds.Txn, 0xFFFFu, "abcdef", "x00ffff61626364")]
    public void Shard_id_consists_of_mode_keyspace_and_key_prefix(
        char mode,
        uint keyspace,
        string key,
        string expected
    ) => Assert.Equal(expected, _four.ShardId(mode, new KeyspaceId(keyspace), System.Text.Encoding.UTF8.GetBytes(key)));

    [Fact]
    public void Shard_ids_have_one_length_and_the_order_of_the_region_keys() => Holds(_places.Two(), pair =>
        {
            var (a, b) = pair;
            var ids = Math.Sign(string.CompareOrdinal(a.Shard, b.Shard));
            return a.Shard.Length == _four.IdLength
                && b.Shard.Length == _four.IdLength
                // Keys of the same shard have the same id, whatever their order.
                && (ids == 0 || ids == Math.Sign(RegionKey(a).SequenceCompareTo(RegionKey(b))));
        });

    /// <summary>
    /// Together with the order of the shard ids, this shows that a shard is a contiguous range of keys.
    /// </summary>
    [Fact]
    public void Shard_begins_with_its_smallest_key() => Holds(_places.Two(), pair =>
        {
            var (place, other) = pair;
            var start = RangeShardIds.StartOf(place.Shard).Span;
            var first = place with { Key = start.ToArray() };
            var isBefore = other.Key.AsSpan().SequenceCompareTo(start) < 0;
            return first.Shard == place.Shard
                && start.SequenceCompareTo(place.Key) <= 0
                && !(isBefore && (place with { Key = other.Key }).Shard == place.Shard);
        });

    [Fact]
    public void Region_key_of_a_shard_is_that_of_its_smallest_key() => Holds(_places, place =>
        {
            var start = RangeShardIds.StartOf(place.Shard).Span;
            var v1 = RangeShardIds.RegionKeyOf(place.Shard, APIVersion.V1).Span;
            return RangeShardIds
                    .RegionKeyOf(place.Shard, APIVersion.V2)
                    .Span.SequenceEqual(RegionKey(place with { Key = start.ToArray() }))
                && v1.SequenceEqual(place.Mode == RangeShardIds.Raw ? start : Memcomparable.Encode(start));
        });

    [Fact]
    public void Entity_id_begins_with_its_shard_id() =>
        Holds(_places.Zip(Gen.Elements("", "1", "a-b", "r00000061")), pair =>
        {
            var (place, name) = pair;
            var id = _four.EntityId(place.Mode, place.Key, name, place.Keyspace.Value);
            return id.StartsWith(place.Shard, StringComparison.Ordinal)
                && id.EndsWith(name, StringComparison.Ordinal)
                && _four.ShardIdOf(id) == place.Shard;
        });

    [Theory]
    [InlineData("")]
    [InlineData("r00000061620000")]
    [InlineData("r00000061620000a")]
    [InlineData("r0000006162000-a")]
    [InlineData("R00000061620000-a")]
    [InlineData("z00000061620000-a")]
    [InlineData("r0000006162000A-a")]
    [InlineData("r0000006162000000-a")]
    public void Malformed_entity_id_has_no_shard(string id) => Assert.Null(_four.ShardIdOf(id));

    [Fact]
    public void Malformed_shard_id_is_refused() =>
        Assert.Contains(
            "\"42\"",
            Assert.Throws<FormatException>(() => RangeShardIds.RegionKeyOf("42", APIVersion.V2)).Message
        );

    [Theory]
    [InlineData(0)]
    [InlineData(RangeShardIds.MaxPrefixBytes + 1)]
    public void Invalid_prefix_length_is_refused(int bytes) =>
        Assert.Throws<ArgumentOutOfRangeException>(() => new PlacementShards(bytes));

    [Fact]
    public void Extractor_finds_entity_and_shard_by_the_entity_id()
    {
        var id = _four.EntityId(RangeShardIds.Raw, "ab", "1");
        var extractor = new PlacementExtractor(
            new PlacementShards(4),
            m => (m as string)?.Split(' ')[0],
            m => ((string)m).Split(' ')[1]
        );
        Assert.Equal((id, "hello"), (extractor.EntityId($"{id} hello"), extractor.EntityMessage($"{id} hello")));
        Assert.Equal("r00000061620000", extractor.ShardId(id));
        Assert.Empty(extractor.ShardId("elsewhere"));
        Assert.Null(extractor.EntityId(42));
        Assert.Equal(42, new PlacementExtractor(new PlacementShards(4)).EntityMessage(42));
    }

    /// <summary>Returns the region key of a request under API V2.</summary>
    private static byte[] RegionKey(Place place)
    {
        var keyspace = place.Keyspace.Value;
        return Memcomparable.Encode([
            (byte)place.Mode,
            (byte)(keyspace >> 16),
            (byte)(keyspace >> 8),
            (byte)keyspace,
            .. place.Key,
        ]);
    }

    private static void Holds<T>(Gen<T> inputs, Func<T, bool> property) =>
        Check.One(Config.QuickThrowOnFailure.WithMaxTest(2000), Prop.ForAll(inputs.ToArbitrary(), property));
}
