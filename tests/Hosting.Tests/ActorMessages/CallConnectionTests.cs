using System.Collections.Concurrent;
using TiKvActors.ActorProtocol.Calls;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.ActorMessages;

/// <summary>Runs both ends of a connection over a network that delays frames, and may lose one.</summary>
public sealed class CallConnectionTests
{
    private const int SmallestAkkaFrame = 32_000;

    private readonly ConcurrentQueue<CallFrame> _toNode = [];
    private readonly ConcurrentQueue<CallFrame> _toClient = [];
    private readonly List<(CallStream Stream, string Method)> _served = [];
    private readonly CallConnection _client;
    private readonly CallConnection _node;

    public CallConnectionTests()
    {
        _client = new CallConnection(_toNode.Enqueue);
        _node = new CallConnection(_toClient.Enqueue, (stream, header) => _served.Add((stream, header.Method)));
    }

    public static TheoryData<int> Seeds => [.. Enumerable.Range(0, 20)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public async Task Call_delivers_all_of_its_data_or_a_prefix_and_an_error(int seed)
    {
        var random = new Random(seed);
        var lostFrame = seed % 2 == 0 ? -1 : random.Next(5);
        var sent = Enumerable.Range(0, 3).Select(_ => new byte[random.Next(100_000, 2_000_000)]).ToList();
        sent.ForEach(random.NextBytes);
        var calls = sent.Select((data, i) => CallAsync($"{i}", data)).ToList();
        var echoes = new List<Task>();

        for (var delivered = 0; !calls.TrueForAll(call => call.IsCompleted); )
        {
            var (frames, receiver) = random.Next(2) == 0 ? (_toNode, _node) : (_toClient, _client);
            if (!frames.TryDequeue(out var frame))
            {
                await Task.Yield();
                continue;
            }

            Assert.InRange(frame.CalculateSize(), 1, SmallestAkkaFrame - 3_000);
            if (delivered != lostFrame)
                receiver.Receive(frame);
            delivered++;
            echoes.AddRange(_served.Skip(echoes.Count).Select(call => EchoAsync(call.Stream)).ToList());
        }

        foreach (var (data, (received, failure)) in sent.Zip(await Task.WhenAll(calls)))
        {
            Assert.True(data.AsSpan().StartsWith(received));
            Assert.Equal(lostFrame < 0 ? null : "a message was lost", failure?.Message);
            Assert.True(failure is not null || received.Length == data.Length);
        }

        Assert.Distinct(_served.Select(call => call.Method));
    }

    [Fact]
    public async Task Writer_waits_while_a_window_is_unread_and_fails_when_the_peer_stays_silent()
    {
        var call = _client.Start("/put", timeout: null, _ => { });
        var writing = call.WriteAsync(new byte[8 * CallStream.WindowBytes]).AsTask();
        var queued = _toNode.Sum(frame => frame.Data.Length);
        Assert.InRange(queued, CallStream.WindowBytes, CallStream.WindowBytes + CallStream.MaxDataBytes);

        for (var tick = 0; tick < 4; tick++)
            _client.Tick();
        Assert.False(writing.IsCompleted);
        _client.Tick();

        Assert.Equal("no message for 12 s", (await Assert.ThrowsAsync<IOException>(() => writing)).Message);
        Assert.Equal(queued, _toNode.Sum(frame => frame.Data.Length));
    }

    [Fact]
    public async Task Lost_last_frame_is_noticed_at_the_next_tick()
    {
        var call = _client.Start("/get", timeout: null, _ => { });
        await call.WriteAsync(new byte[1]);
        _node.Receive(Take(_toNode));
        _served[0].Stream.End(new CallStatus());
        Take(_toClient);

        _node.Tick();
        _client.Receive(Take(_toClient));

        await Assert.ThrowsAsync<IOException>(() => call.ReadAsync(new byte[1]).AsTask());
    }

    [Fact]
    public void Call_that_is_cancelled_before_its_first_data_is_never_served()
    {
        _client.Start("/put", timeout: null, _ => { }).Dispose();
        _node.Receive(Take(_toNode));

        Assert.Empty(_served);
        Assert.False(_node.Closed.IsCompleted);
    }

    private static CallFrame Take(ConcurrentQueue<CallFrame> frames)
    {
        Assert.True(frames.TryDequeue(out var frame));
        return frame;
    }

    private static async Task EchoAsync(CallStream call)
    {
        if (await Record.ExceptionAsync(() => call.CopyToAsync(call)) is null)
            call.End(new CallStatus());
    }

    private async Task<(byte[] Received, Exception? Failure)> CallAsync(string method, byte[] data)
    {
        await using var call = _client.Start(method, timeout: null, _ => { });
        using var received = new MemoryStream();
        var failure = await Record.ExceptionAsync(() => Task.WhenAll(call.CopyToAsync(received), SendAsync()));
        return (received.ToArray(), failure);

        async Task SendAsync()
        {
            await call.WriteAsync(data);
            call.EndData();
        }
    }
}
