using Akka.Configuration;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Hosting.Tests.Services;

public sealed class LargeMessageLimiterTests
{
    private const int MiB = 1 << 20;
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private readonly VirtualTime _time = new();

    [Fact]
    public void Contended_slot_is_kept_for_twice_the_time_of_its_message()
    {
        using var calls = new LargeMessageLimiter(MiB, _time) { IsContended = () => true };
        Assert.True(calls.TryTakeTurn(MiB, out var turn));
        _time.RunFor(TimeSpan.FromMilliseconds(100));
        turn!.Dispose();

        _time.RunFor(TimeSpan.FromMilliseconds(99));
        Assert.False(calls.TryTakeTurn(MiB, out _));
        _time.RunFor(TimeSpan.FromMilliseconds(2));
        Assert.True(calls.TryTakeTurn(MiB, out _));
    }

    [Fact]
    public async Task Large_messages_wait_in_the_order_of_their_arrival_while_small_ones_pass()
    {
        using var batches = new LargeMessageLimiter(4 * MiB, _time);
        var first = await AnnounceAsync(batches, 3 * MiB);
        var second = AnnounceAsync(batches, 100 * MiB);
        var third = AnnounceAsync(batches, MiB);
        Assert.Null(await AnnounceAsync(batches, 100));
        Assert.False(second.IsCompleted);

        first!.Dispose();
        using (await second)
            Assert.False(third.IsCompleted);
        Assert.NotNull(await third);
    }

    [Fact]
    public async Task Sender_that_never_sends_its_message_loses_its_turn()
    {
        using var batches = new LargeMessageLimiter(MiB, _time);
        await AnnounceAsync(batches, MiB);
        var next = AnnounceAsync(batches, MiB);
        Assert.False(next.IsCompleted);
        _time.RunFor(LargeMessageLimiter.MaxTurn);
        Assert.NotNull(await next);
    }

    /// <summary>Together these writes are far more than the gateway accepts.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Node_completes_a_flood_of_large_puts_without_refusing_one()
    {
        var limit = ConfigurationFactory.ParseString("tikv.gateway.max-requests-size = 4 MiB");
        await using var cluster = await TikvTestCluster.StartAsync(
            new() { ConfigureNode = node => node.Config = limit.WithFallback(node.Config) }
        );
        await cluster.Client.Raw.PutAsync("first", "write");
        var put = new RawPutRequest
        {
            Context = new() { ApiVersion = APIVersion.V2 },
            Key = ByteString.CopyFromUtf8("r\0\0\0k"),
            Value = ByteString.CopyFrom(new byte[MiB]),
        };

        await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => FloodAsync())).WaitAsync(_timeout);

        async Task FloodAsync()
        {
            using var channel = ServerCluster.ChannelTo(cluster.Nodes[0].Node.Ports!.StoreAddress!);
            using var stream = new Protocol.Tikvpb.Tikv.TikvClient(channel).BatchCommands();
            for (var id = 0ul; id < 3; id++)
                await stream.RequestStream.WriteAsync(
                    new() { RequestIds = { id }, Requests = { BatchCommandsCases.ToRequest(put) } }
                );
            await stream.RequestStream.CompleteAsync();
            var responses = await stream
                .ResponseStream.ReadAllAsync()
                .SelectMany(batch => batch.Responses)
                .ToListAsync();
            Assert.Equal(Enumerable.Repeat(new RawPutResponse(), 3), responses.Select(response => response.RawPut));
        }
    }

    private static Task<IDisposable?> AnnounceAsync(LargeMessageLimiter batches, int bytes) =>
        batches.WaitForTurnAsync(bytes, CancellationToken.None).AsTask().WaitAsync(_timeout);
}
