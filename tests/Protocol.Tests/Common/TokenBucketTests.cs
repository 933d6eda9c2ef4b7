using TiKvActors.Protocol.Common;

namespace TiKvActors.Protocol.Tests.Common;

public sealed class TokenBucketTests
{
    private readonly TokenBucket _bucket = TokenBucket.PerSecond();

    [Fact]
    public void Bucket_begins_full_and_saves_no_more_than_its_limit()
    {
        Assert.True(_bucket.TryTake(10, TimeSpan.Zero, count: 10));
        Assert.False(_bucket.TryTake(10, TimeSpan.Zero));
        Assert.Equal(5, _bucket.Available(10, TimeSpan.FromSeconds(0.5)));
        Assert.Equal(10, _bucket.Available(10, TimeSpan.FromHours(1)));
    }

    [Fact]
    public void Debt_is_limited_and_is_paid_back_once_even_if_times_arrive_out_of_order()
    {
        Assert.Equal(20, _bucket.Take(10, TimeSpan.FromSeconds(5), count: 100, maxDebt: 20));
        Assert.Equal(21, _bucket.Take(10, TimeSpan.FromSeconds(4), count: 1));
        Assert.Equal(-11, _bucket.Available(10, TimeSpan.FromSeconds(6)));
    }
}
