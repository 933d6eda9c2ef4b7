using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Storage.Tests;

public class RawValueTests
{
    [Theory]
    [InlineData(APIVersion.V1, 0, "76616C")]
    [InlineData(APIVersion.V1Ttl, 0, "76616C0000000000000000")]
    [InlineData(APIVersion.V1Ttl, 0x0102030405060708, "76616C0102030405060708")]
    [InlineData(APIVersion.V2, 0, "76616C00")]
    [InlineData(APIVersion.V2, 0x0102030405060708, "76616C010203040506070801")]
    public void Values_are_stored_as_TiKV_stores_them(APIVersion mode, ulong expiresAt, string stored)
    {
        var encoded = RawValue.Encode(mode, "val"u8, expiresAt);
        Assert.Equal(stored, Convert.ToHexString(encoded));
        var decoded = RawValue.Decode(mode, "k"u8, encoded);
        Assert.Equal("val"u8.ToArray(), decoded.UserValue.ToArray());
        Assert.Equal(expiresAt, decoded.ExpiresAt);
    }

    [Theory]
    [InlineData(APIVersion.V1)]
    [InlineData(APIVersion.V1Ttl)]
    [InlineData(APIVersion.V2)]
    public void An_empty_value_is_a_value(APIVersion mode) =>
        Assert.Equal(0, RawValue.Decode(mode, "k"u8, RawValue.Encode(mode, [], 0)).UserValue.Length);

    [Theory]
    [InlineData(APIVersion.V1Ttl, "00")]
    [InlineData(APIVersion.V2, "")]
    [InlineData(APIVersion.V2, "01")]
    [InlineData(APIVersion.V2, "7602")]
    [InlineData(APIVersion.V2, "7604")]
    public void Invalid_stored_value_is_corruption(APIVersion mode, string stored)
    {
        var error = Assert.Throws<CorruptionException>(() =>
            RawValue.Decode(mode, "key"u8, Convert.FromHexString(stored)).ExpiresAt
        );
        Assert.Contains("key", error.Message);
    }

    [Fact]
    public void Time_to_live_in_API_mode_v1_is_refused_with_the_message_of_TiKV() =>
        Assert.Contains(
            "ttl is not enabled, but get put request with ttl",
            Assert.Throws<ArgumentException>(() => RawValue.Encode(APIVersion.V1, "v"u8, 1)).Message
        );

    [Fact]
    public void A_value_expires_after_its_last_millisecond()
    {
        var value = RawValue.Decode(
            APIVersion.V2,
            "k"u8,
            RawValue.Encode(APIVersion.V2, "v"u8, RawValue.ExpiryAt(99_999))
        );
        Assert.False(value.IsExpiredAt(99_999));
        Assert.Equal(1ul, value.TtlAt(99_000));
        Assert.True(value.IsExpiredAt(100_000));
        var eternal = RawValue.Decode(APIVersion.V2, "k"u8, RawValue.Encode(APIVersion.V2, "v"u8, 0));
        Assert.False(eternal.IsExpiredAt(long.MaxValue));
        Assert.Equal(0ul, eternal.TtlAt(5));
    }

    [Theory]
    [InlineData(APIVersion.V1Ttl, 100_000)]
    [InlineData(APIVersion.V2, 100_001)]
    [InlineData(APIVersion.V2, 100_999)]
    public void Value_lives_as_long_as_its_TTL_in_whichever_millisecond_it_is_written(APIVersion mode, long now)
    {
        var value = RawValue.Decode(mode, "k"u8, RawValue.Encode(mode, "v"u8, RawValue.ExpiryAfter(2, now)));
        Assert.False(value.IsExpiredAt(now + 2_000));
        Assert.True(value.IsExpiredAt(now + 2_001));
        Assert.Equal(
            [2, 2, 1, 1],
            (ulong[])[value.TtlAt(now), value.TtlAt(now + 999), value.TtlAt(now + 1_000), value.TtlAt(now + 2_000)]
        );
    }

    /// <summary>An export and an import copy a value in this way.</summary>
    [Fact]
    public void Copy_with_the_remaining_TTL_does_not_expire_before_the_original()
    {
        var original = RawValue.Decode(
            APIVersion.V2,
            "k"u8,
            RawValue.Encode(APIVersion.V2, "v"u8, RawValue.ExpiryAfter(3, 100_400))
        );
        for (var now = 100_400L; !original.IsExpiredAt(now); now++)
        {
            var copy = RawValue.Encode(APIVersion.V2, "v"u8, RawValue.ExpiryAfter(original.TtlAt(now), now));
            Assert.InRange(RawValue.Decode(APIVersion.V2, "k"u8, copy).ValidUntil - original.ValidUntil, 0, 1_000);
        }
    }

    [Fact]
    public void Checksum_of_one_pair_is_its_CRC_64_XZ()
    {
        var sum = new RangeChecksum();
        sum.Add("1"u8, "23456789"u8);
        Assert.Equal(0x995DC9BBDF1939FAul, sum.Crc64Xor);
    }

    [Fact]
    public void Checksum_does_not_depend_on_the_order_and_can_be_combined()
    {
        var forth = new RangeChecksum();
        var back = new RangeChecksum();
        var left = new RangeChecksum();
        var right = new RangeChecksum();
        forth.Add("a"u8, "1"u8);
        forth.Add("bb"u8, "22"u8);
        back.Add("bb"u8, "22"u8);
        back.Add("a"u8, "1"u8);
        left.Add("a"u8, "1"u8);
        right.Add("bb"u8, "22"u8);
        left.Add(right);
        Assert.Equal(forth, back);
        Assert.Equal(forth, left);
        Assert.Equal(6ul, forth.TotalBytes);
    }
}
