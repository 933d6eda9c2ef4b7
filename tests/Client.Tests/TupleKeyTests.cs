using System.Numerics;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tests;

public sealed class TupleKeyTests
{
    /// <summary>The bytes are those that a library for FoundationDB writes for these tuples.</summary>
    [Theory]
    [InlineData("(null)", "00")]
    [InlineData(@"(b""f\x00o"")", "016600ff6f00")]
    [InlineData(@"(""FÔO\x00bar"")", "0246c3944f00ff62617200")]
    [InlineData(@"((b""a\x00"", null, ()))", "05016100ff0000ff050000")]
    [InlineData("(0, 1, -1)", "14150113fe")]
    [InlineData("(255, 256, -255, -256, -5551212)", "15ff160100130012feff11ab4b93")]
    [InlineData("(9223372036854775807, -9223372036854775808)", "1c7fffffffffffffff0c7fffffffffffffff")]
    [InlineData("(18446744073709551615, -18446744073709551615)", "1cffffffffffffffff0c0000000000000000")]
    [InlineData("(18446744073709551616, -18446744073709551616)", "1d090100000000000000000bf6feffffffffffffffff")]
    [InlineData("(-42f, 1.5f, 1.5, -0.25)", "203dd7ffff20bfc0000021bff800000000000021402fffffffffffff")]
    [InlineData("(true, false)", "2726")]
    [InlineData("(00112233-4455-6677-8899-aabbccddeeff)", "3000112233445566778899aabbccddeeff")]
    [InlineData(@"(""order"", 42, ""é😀"")", "026f7264657200152a02c3a9f09f988000")]
    public void Tuple_has_the_bytes_of_FoundationDB_and_its_text_reads_back(string text, string hex)
    {
        Assert.Equal(hex, Convert.ToHexStringLower(TupleText.Parse(text)));
        Assert.Equal(text, TupleKey.FromBytes(Convert.FromHexString(hex)).ToString());
    }

    [Fact]
    public void Parts_are_found_in_any_bytes_as_they_are_decoded()
    {
        byte[] codes = [0, 0, 0, 1, 2, 5, 5, 0x0B, 0x13, 0x14, 0x15, 0x1D, 0x20, 0x26, 0x30, 0xFE, 0xFF];
        var random = new Random(1);
        var named = 0;
        for (var i = 0; i < 200_000; i++)
        {
            var bytes = random.GetItems(codes, random.Next(9));
            var parts = TupleEncoding.TryReadParts(bytes);
            Assert.Equal(parts is not null, TupleEncoding.IsWellFormed(bytes));
            var name = MappedKeys.NameIn(bytes, value: []);
            var expected = parts?.LastOrDefault() is List<object?> last && !last.Contains(null) ? last : [];
            Assert.Equal(expected, TupleEncoding.TryReadParts(name));
            named += name.IsEmpty ? 0 : 1;
            if (parts is null)
                continue;
            Assert.Equal(parts.Contains(null), TupleEncoding.HasNull(bytes));
            Assert.Equal(bytes.Length, TupleEncoding.LengthOfParts(bytes, (uint)parts.Count));
            Assert.Equal(-1, TupleEncoding.LengthOfParts(bytes, (uint)parts.Count + 1));
        }

        Assert.InRange(named, 100, int.MaxValue);
    }

    [Fact]
    public void Keys_sort_as_their_parts_do()
    {
        var huge = BigInteger.Pow(2, 100);
        TuplePart?[] parts =
        [
            null,
            new byte[] { 0 },
            new byte[] { 0xFF },
            .. new[] { "", "a", "a\0", "a\0a", "aa", "b\"" },
            .. new[] { new TupleKey(), new TupleKey([null]), new TupleKey(1), new TupleKey(1, 1) },
            .. new TuplePart[] { -huge * 256, -huge, long.MinValue, -256, (sbyte)-1, 0, 9u, 10L, ulong.MaxValue, huge },
            .. new[] { float.NegativeInfinity, -1f, 0f, 2f },
            .. new[] { -1e300, -0.0, 0.0, 1e-300, 3.0, double.PositiveInfinity },
            false,
            true,
            Guid.Parse("00000001-0000-0000-0000-0000000000ff"),
            Guid.Parse("00000100-0000-0000-0000-000000000000"),
        ];
        var keys = (from first in parts from second in parts select new TupleKey(first, second)).ToList();
        foreach (var (lower, upper) in keys.Zip(keys.Skip(1)))
        {
            Assert.True(((TikvBytes)lower).Span.SequenceCompareTo(((TikvBytes)upper).Span) < 0, $"{lower} < {upper}");
            Assert.Equal(lower, TupleKey.FromBytes(TupleText.Parse(lower.ToString())));
        }
    }

    [Fact]
    public void Parts_are_read_as_their_types()
    {
        var key = TupleKey.FromBytes(new TupleKey("order", 300).Append(null, new TupleKey("inner")));
        Assert.Equal((4, "order", 300, 300L), (key.Count, key.Get<string>(0), key.Get<int>(1), key.Get<long?>(1)));
        Assert.Null(key.Get<int?>(2));
        Assert.Equal(new TupleKey("inner"), key.Get<TupleKey>(^1));
        Assert.Throws<OverflowException>(() => key.Get<byte>(1));
        Assert.Throws<InvalidCastException>(() => key.Get<int>(2));
        Assert.Throws<InvalidCastException>(() => key.Get<string>(1));
        Assert.Throws<ArgumentOutOfRangeException>(() => key.Get<int>(4));
    }

    [Fact]
    public void Enums_dates_and_times_are_integers_and_read_back()
    {
        var noon = new DateTimeOffset(2030, 1, 31, 12, 0, 0, TimeSpan.FromHours(2));
        var day = new DateOnly(2030, 1, 31);
        var key = new TupleKey(DayOfWeek.Friday, noon, day, new TimeOnly(7), TimeSpan.FromTicks(-3), Wide.Last);

        Assert.Equal(new TupleKey(5, noon.UtcTicks, day.DayNumber, 7, -3, ulong.MaxValue), key);
        Assert.Equal((DayOfWeek.Friday, Wide.Last), (key.Get<DayOfWeek?>(0), key.Get<Wide>(^1)));
        Assert.Equal((noon, day), (key.Get<DateTimeOffset>(1), key.Get<DateOnly>(2)));
        Assert.Equal("2030-01-31T10:00:00.0000000Z", $"{key.Get<DateTime>(1):O}");
        Assert.Equal((7, -3), (key.Get<TimeOnly>(3).Ticks, key.Get<TimeSpan>(4).Ticks));
        Assert.Equal(
            new TupleKey(noon, noon, noon),
            new TupleKey(noon.UtcDateTime, noon.LocalDateTime, new DateTime(noon.UtcTicks))
        );
    }

    [Fact]
    public void Each_integer_type_and_each_nullable_type_converts()
    {
        TuplePart?[] ones = [(byte)1, (short)1, (ushort)1, (nint)1, (nuint)1, (Int128)1, (int?)1, (byte?)1, (Wide?)1];
        Assert.All(ones, one => Assert.Equal("(1)", new TupleKey(one).ToString()));
        TuplePart?[] nulls = [(int?)null, (Guid?)null, (DateTime?)null, (Wide?)null, (string?)null, (byte[]?)null];
        Assert.All(nulls, absent => Assert.Equal("(null)", new TupleKey(absent).ToString()));
        Assert.Equal("(null, null)", new TupleKey(null).Append(null).ToString());
    }

    [Fact]
    public async Task Error_of_an_unreadable_value_names_its_key()
    {
        var raw = (await new FakeCluster().ConnectAsync()).Raw;
        TikvBytes bad = new TupleKey("order", 2);
        await raw.PutAsync(new TupleKey("order", 1), "1");
        await raw.PutAsync(bad, "pears");

        Func<Task>[] reads =
        [
            () => raw.GetObjectAsync<int>(bad),
            () => raw.BatchGetObjectsAsync<int>(["absent", bad]),
            () => raw.ScanObjectPageAsync<int>(KeyRange.All),
        ];
        foreach (var read in reads)
        {
            var error = await Assert.ThrowsAsync<UnreadableValueException>(read);
            Assert.StartsWith("""the value of key ("order", 2) cannot be read as System.Int32: """, error.Message);
            Assert.Equal(bad.ToArray(), error.Key);
            Assert.IsType<System.Text.Json.JsonException>(error.InnerException);
        }
    }

    [Fact]
    public async Task Prefix_selects_whole_parts()
    {
        var raw = (await new FakeCluster().ConnectAsync()).Raw;
        TupleKey[] keys = [new("ada"), new("ada", null), new("ada", 1), new("ada\0x", 1), new("adam", 1)];
        foreach (var key in keys)
            await raw.PutAsync(key, "1");

        var found = raw.ScanPrefixAsync(keys[0]).Select(pair => TupleKey.FromBytes(pair.Key));
        Assert.Equal(keys[1..3], await found.ToArrayAsync());
        Assert.Equal(2, await raw.ScanObjectsAsync<int>(keys[0]).CountAsync());
        await raw.DeletePrefixAsync(keys[0]);
        Assert.Equal(3, await raw.ScanAsync(KeyRange.All).CountAsync());
    }

    [Fact]
    public void Random_bytes_are_a_tuple_only_if_it_has_these_bytes()
    {
        var random = new Random(1);
        byte[] alphabet = [0, 0, 1, 2, 5, 0x0B, 0x13, 0x14, 0x15, 0x1D, 0x26, 0x61, 0xC3, 0xFF];
        var tuples = 0;
        for (var i = 0; i < 50_000; i++)
        {
            var bytes = random.GetItems(alphabet, random.Next(1, 9));
            if (TupleText.TryFormat(bytes) is not { } text)
                continue;
            Assert.Equal(bytes, TupleText.Parse(text));
            tuples++;
        }

        Assert.InRange(tuples, 1000, 20_000);
        Assert.Throws<FormatException>(() => TupleKey.FromBytes(Enumerable.Repeat((byte)5, 100_000).ToArray()));
    }

    [Theory]
    [InlineData("\u0002order\0\u0015*", """("order", 42)""")]
    [InlineData("""("order", 42)""", """\x28"order", 42)""")]
    [InlineData("(plain)", "(plain)")]
    [InlineData("&", "&")]
    public void Console_shows_each_key_so_that_it_reads_back(string key, string shown)
    {
        Assert.Equal(shown, TupleText.FormatAnyKey(key.B()));
        Assert.Equal(key, TupleText.ParseAnyKey(shown).S());
    }

    [Theory]
    [InlineData("(")]
    [InlineData("(order)")]
    [InlineData("(\"open)")]
    [InlineData("(1 2)")]
    [InlineData("(\"a\" 2)")]
    [InlineData("(1,)")]
    [InlineData(@"(""\xFF"")")]
    public void Malformed_text_is_refused(string text) => Assert.Throws<FormatException>(() => TupleText.Parse(text));

    private enum Wide : ulong
    {
        Last = ulong.MaxValue,
    }
}
