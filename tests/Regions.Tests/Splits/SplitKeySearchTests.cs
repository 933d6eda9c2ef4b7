using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Tests.Splits;

public sealed class SplitKeySearchTests : IDisposable
{
    private static readonly RegionLimits _limits = new(Bytes: 100_000, Rows: 10_000);

    private readonly TemporaryDirectory _folder = new();
    private readonly StoreEngines _engines;

    public SplitKeySearchTests() => _engines = StoreEngines.Open(_folder.File("store"));

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Region_below_both_limits_is_counted_and_stays_whole()
    {
        Write(Raw(99));
        var found = Search(isTransactional: false);
        Assert.Equal(new RangeSize(99 * 1_000, 99), found.Size);
        Assert.Empty(found.SplitKeys);
    }

    [Fact]
    public void Region_at_the_split_size_is_halved()
    {
        Write(Raw(100));
        var key = Assert.Single(Search(isTransactional: false).SplitKeys);
        Assert.InRange(NumberOf(key), 47, 53);
    }

    [Fact]
    public void Region_with_many_small_rows_is_halved()
    {
        Write(Enumerable.Range(0, 10_000).Select(i => (ColumnFamily.Default, Key(i), 0)));
        var key = Assert.Single(Search(isTransactional: false).SplitKeys);
        Assert.InRange(NumberOf(key), 4_600, 5_400);
    }

    [Fact]
    public void Region_that_is_far_too_large_gets_many_parts_at_once()
    {
        Write(Raw(500));
        var keys = Search(isTransactional: false).SplitKeys;
        Assert.Equal(9, keys.Count);
        int[] bounds = [0, .. keys.Select(k => NumberOf(k)), 500];
        Assert.All(bounds.Zip(bounds.Skip(1)), part => Assert.InRange(part.Second - part.First, 40, 60));
    }

    [Fact]
    public void Versions_of_a_transactional_key_stay_together()
    {
        var keys = Enumerable.Range(0, 10).Select(i => Memcomparable.Encode(Key(i))).ToList();
        Write(
            keys.SelectMany(key =>
                Enumerable
                    .Range(1, 20)
                    .SelectMany(version =>
                        new[]
                        {
                            (ColumnFamily.Write, MvccKeys.Versioned(key, (ulong)version), 20),
                            (ColumnFamily.Default, MvccKeys.Versioned(key, (ulong)version), 1_000),
                        }
                    )
            )
        );
        Write(keys.Select(key => (ColumnFamily.Lock, key, 50)));
        var found = Search(isTransactional: true).SplitKeys;
        Assert.NotEmpty(found);
        Assert.All(found, key => Assert.Contains(keys, k => key.Span.SequenceEqual(k)));
    }

    [Theory]
    [InlineData(15)]
    [InlineData(50)]
    [InlineData(85)]
    public void Region_is_split_between_two_tables(int firstTableRows)
    {
        WriteTable("customer", firstTableRows);
        WriteTable("order", 100 - firstTableRows);
        var key = Assert.Single(Search(isTransactional: true).SplitKeys);
        Assert.True(Encode("table/customer/zzz").AsSpan().SequenceCompareTo(key.Span) < 0);
        // No such key exists yet.
        Assert.True(key.Span.SequenceCompareTo(Encode("table/order")) < 0);
        Assert.StartsWith("table/o", Encoding.ASCII.GetString(Memcomparable.Decode(key.Span)));
    }

    [Fact]
    public void Table_that_is_nearly_the_whole_region_is_halved()
    {
        WriteTable("customer", 5);
        WriteTable("order", 95);
        var key = Assert.Single(Search(isTransactional: true).SplitKeys);
        Assert.StartsWith("table/order/00004", Encoding.ASCII.GetString(Memcomparable.Decode(key.Span)));
    }

    [Fact]
    public void Region_with_a_single_large_key_is_not_split()
    {
        var key = Memcomparable.Encode("hot"u8);
        Write(
            Enumerable
                .Range(1, 200)
                .Select(version => (ColumnFamily.Default, MvccKeys.Versioned(key, (ulong)version), 1_000))
        );
        Assert.Empty(Search(isTransactional: true).SplitKeys);
    }

    private static int NumberOf(ByteString key) => int.Parse(key.ToStringUtf8().Replace('\0', '0'));

    private static byte[] Key(int number) => ByteString.CopyFromUtf8($"{number:000000}").ToByteArray();

    /// <summary>Rows of 1,000 bytes each.</summary>
    private static IEnumerable<(ColumnFamily, byte[], int)> Raw(int count) =>
        Enumerable.Range(0, count).Select(i => (ColumnFamily.Default, Key(i), 994));

    private static byte[] Encode(string key) => Memcomparable.Encode(Encoding.ASCII.GetBytes(key));

    private void WriteTable(string name, int rows) =>
        Write(
            Enumerable
                .Range(0, rows)
                .Select(i => (ColumnFamily.Write, MvccKeys.Versioned(Encode($"table/{name}/{i:000000}"), 1), 970))
        );

    private void Write(IEnumerable<(ColumnFamily Family, byte[] Key, int Bytes)> rows)
    {
        using var batch = _engines.Data.NewBatch();
        foreach (var (family, key, bytes) in rows)
            batch.Put(family, key, new byte[bytes]);
        _engines.Data.Write(batch);
    }

    private SplitCheckResult Search(bool isTransactional)
    {
        var region = new Region
        {
            Id = 1,
            RegionEpoch = new RegionEpoch { Version = 1 },
        };
        using var snapshot = _engines.Data.NewSnapshot();
        return SplitKeySearch.Run(snapshot, region, _limits, _ => isTransactional);
    }
}
