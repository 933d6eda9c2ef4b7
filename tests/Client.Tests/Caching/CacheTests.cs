using System.Buffers;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client.Caching;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Caching;

public sealed class CacheTests
{
    private static readonly TimeSpan _window = TimeSpan.FromMilliseconds(1500);
    private static readonly TimeSpan _slack = _window / 10;
    private static readonly TimeSpan _tick = TimeSpan.FromTicks(1);
    private static readonly DistributedCacheEntryOptions _sliding = new() { SlidingExpiration = _window };

    private readonly VirtualTime _time = new();
    private readonly FlakyLink _link;
    private readonly TikvCache _cache;

    public CacheTests()
    {
        _link = new FlakyLink(new FakeCluster { Time = _time });
        _cache = new TikvCache(_link.Client, new TikvCacheOptions { TimeProvider = _time });
    }

    [Fact]
    public void Each_use_moves_the_sliding_expiry()
    {
        _cache.SetString("key", "value", _sliding);
        _time.Pass(_window - _tick);
        _cache.Refresh("key");
        _time.Pass(_window - _tick);
        Assert.Equal("value", _cache.GetString("key"));
        _time.Pass(_window - _tick);
        var buffer = new ArrayBufferWriter<byte>();
        Assert.True(_cache.TryGet("key", buffer));
        Assert.Equal("value"u8, buffer.WrittenSpan);
        _time.Pass(_window + _slack);
        _cache.Refresh("key");
        Assert.Null(_cache.Get("key"));
    }

    [Theory]
    [InlineData(0.1, 0)]
    [InlineData(1, 9)]
    public void Two_hundred_reads_rewrite_a_large_entry_once_in_a_tenth_of_its_window(double windows, int rewrites)
    {
        const int reads = 200;
        const int size = 100_000;
        _cache.Set("key", new byte[size], _sliding);
        var written = 0;
        _link.Pause = request =>
        {
            written += request is RawGetRequest ? 0 : request.CalculateSize();
            return TimeSpan.Zero;
        };
        for (var n = 0; n < reads; n++)
        {
            _time.Pass(_window * windows / reads);
            Assert.Equal(size, _cache.Get("key")!.Length);
        }

        // A compare-and-swap carries the old entry and the new one.
        Assert.InRange(written, 0, rewrites * 2 * (size + 100));
    }

    [Fact]
    public void Entry_lasts_for_its_window_after_any_read()
    {
        for (var delay = TimeSpan.Zero; delay < _window; delay += _window / 40)
        {
            _cache.SetString("key", "value", _sliding);
            _time.Pass(delay + _tick);
            _cache.Refresh("key");
            _time.Pass(_window - _tick);
            Assert.Equal("value", _cache.GetString("key"));
        }
    }

    [Fact]
    public void Key_outlives_its_entry_by_seconds()
    {
        var ttls = new List<ulong>();
        _link.Pause = request =>
        {
            if (request is RawPutRequest put)
                ttls.Add(put.Ttl);
            if (request is RawCASRequest swap)
                ttls.Add(swap.Ttl);
            return TimeSpan.Zero;
        };
        _cache.SetString("key", "value", new() { SlidingExpiration = TimeSpan.FromSeconds(1000) });
        _time.Pass(TimeSpan.FromSeconds(500));
        _cache.Refresh("key");
        Assert.Equal([1110, 1110], ttls);
    }

    [Fact]
    public void Sliding_expiry_stops_at_the_absolute_one()
    {
        var options = new DistributedCacheEntryOptions
        {
            SlidingExpiration = _window,
            AbsoluteExpiration = _time.GetUtcNow() + _window,
        };
        _cache.Set("key", [], options);
        _time.Pass(_window - _tick);
        Assert.Empty(_cache.Get("key")!);
        _time.Pass(_tick);
        Assert.Null(_cache.Get("key"));
        Assert.Throws<ArgumentOutOfRangeException>(() => _cache.Set("key", [], options));
    }

    [Fact]
    public void Longest_expiry_does_not_overflow()
    {
        _cache.SetString(
            "key",
            "value",
            new() { SlidingExpiration = TimeSpan.MaxValue, AbsoluteExpiration = DateTimeOffset.MaxValue }
        );
        _time.Pass(TimeSpan.FromDays(10_000));
        Assert.Equal("value", _cache.GetString("key"));
    }

    [Theory]
    [InlineData("newer", false)]
    [InlineData("newer", true)]
    [InlineData(null, false)]
    public void Refresh_undoes_no_write_that_overtakes_it(string? value, bool losesAnswer) =>
        _time.Run(async () =>
        {
            await _cache.SetStringAsync("key", "older", _sliding);
            _time.Pass(_slack + _tick);
            _link.Pause = r => r is RawGetRequest ? TimeSpan.Zero : _window / 10;
            _link.LosesAnswer = r => losesAnswer && r is RawCASRequest;
            var refresh = _cache.RefreshAsync("key");
            Assert.False(refresh.IsCompleted);
            _link.Pause = _ => TimeSpan.Zero;
            await (value is null ? _cache.RemoveAsync("key") : _cache.SetStringAsync("key", value));
            await refresh;
            Assert.Equal(value, await _cache.GetStringAsync("key"));
        });

    [Theory]
    [InlineData(true, "API mode is v1")]
    [InlineData(false, "call AddTikvClient")]
    public async Task Application_does_not_start_without_a_cluster_that_has_TTLs(bool hasClient, string message)
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        if (hasClient)
            builder.Services.AddSingleton<ITikvClient>(await new FakeCluster(APIVersion.V1).ConnectAsync());
        builder.Services.AddTikvCache();
        using IHost host = builder.Build();
        Assert.Contains(
            message,
            (await Assert.ThrowsAsync<InvalidOperationException>(() => host.StartAsync())).Message
        );
    }
}
