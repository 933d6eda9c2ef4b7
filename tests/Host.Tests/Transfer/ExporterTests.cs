using System.Globalization;
using System.Text;
using TiKvActors.Client;
using TiKvActors.Host.Transfer;

namespace TiKvActors.Host.Tests.Transfer;

public class ExporterTests
{
    [Fact]
    public async Task Keys_are_exported_in_order_with_their_time_to_live_and_without_expired_ones()
    {
        const int Keys = 2_000;
        var lines = await Exporter
            .WithTimesToLiveAsync(
                Pairs(Keys),
                async key =>
                {
                    await Task.Yield();
                    return Number(key) % 3 == 0
                        ? null
                        : new RawTtl(Number(key) % 3 == 1 ? null : TimeSpan.FromSeconds(Number(key)));
                },
                CancellationToken.None
            )
            .ToListAsync();
        Assert.Equal(Enumerable.Range(0, Keys).Where(i => i % 3 != 0), lines.Select(l => Number(l.Key)));
        Assert.All(lines, l =>
            Assert.Equal(Number(l.Key) % 3 == 1 ? null : TimeSpan.FromSeconds(Number(l.Key)), l.Ttl)
        );
    }

    [Fact]
    public async Task Times_to_live_are_requested_concurrently_up_to_a_limit()
    {
        var inProgress = 0;
        var most = 0;
        var full = new TaskCompletionSource();
        var lines = Exporter.WithTimesToLiveAsync(
            Pairs(3 * Exporter.RequestsInFlight),
            async _ =>
            {
                most = Math.Max(most, ++inProgress);
                if (inProgress == Exporter.RequestsInFlight)
                    full.SetResult();
                await full.Task;
                inProgress--;
                return new RawTtl(null);
            },
            CancellationToken.None
        );
        Assert.Equal(3 * Exporter.RequestsInFlight, await lines.CountAsync());
        Assert.Equal(Exporter.RequestsInFlight, most);
    }

    [Fact]
    public async Task Large_values_that_wait_for_their_time_to_live_are_bounded()
    {
        var read = 0;
        var response = new TaskCompletionSource<RawTtl?>();
        var pairs = Enumerable
            .Range(0, 20)
            .Select(i =>
            {
                read++;
                return new Pair(Encoding.UTF8.GetBytes($"{i}"), new byte[Exporter.BytesInFlight / 4]);
            })
            .ToAsyncEnumerable();
        var lines = Exporter.WithTimesToLiveAsync(pairs, _ => response.Task, CancellationToken.None).CountAsync();
        Assert.Equal(5, read);
        response.SetResult(new RawTtl(null));
        Assert.Equal(20, await lines);
    }

    private static IAsyncEnumerable<Pair> Pairs(int count) =>
        Enumerable.Range(0, count).Select(i => new Pair(Encoding.UTF8.GetBytes($"{i}"), [])).ToAsyncEnumerable();

    private static int Number(byte[] key) => int.Parse(key, CultureInfo.InvariantCulture);
}
