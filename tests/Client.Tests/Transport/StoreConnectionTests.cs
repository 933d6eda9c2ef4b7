using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Tests.Transport;

/// <summary>Tests when a connection sends a batch. The tests decide when its sender gets a turn.</summary>
public sealed class StoreConnectionTests
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);
    private static readonly TikvClientOptions _options = new() { SilenceTimeout = _timeout };

    [Fact]
    public async Task Requests_before_the_turn_of_the_sender_share_a_batch() =>
        Assert.Equal([40], await BatchesOfAsync(requests: 40, isPipelined: false, runsSender: true));

    [Fact]
    public async Task Pipelined_connection_sends_a_full_batch_before_the_turn_of_the_sender() =>
        Assert.Equal([16], await BatchesOfAsync(requests: 16, isPipelined: true, runsSender: false));

    [Fact]
    public Task Timeout_of_an_attempt_begins_when_its_request_is_written() =>
        AfterWaitAsync(2.5 * _timeout, async (request, time) =>
        {
            await Eventually.TrueAsync(
                () =>
                {
                    time.Pass(TimeSpan.FromTicks(1));
                    return request.CountedTime() > TimeSpan.Zero;
                },
                "the request is written"
            );
            time.RunFor(0.9 * _timeout);
            Assert.False(request.Attempt.IsCancellationRequested);
            time.RunFor(0.2 * _timeout);
            Assert.True(request.Attempt.IsCancellationRequested);
        });

    [Fact]
    public Task Request_that_has_waited_for_most_of_its_call_is_not_sent() =>
        AfterWaitAsync(9 * _timeout, async (request, time) =>
        {
            var refusal = await Assert.ThrowsAsync<NodeUnreachableException>(() => request.Task.WaitAsync(_timeout));
            Assert.True(refusal.IsBusy);
            Assert.False(request.Delivery.MayHaveArrived());
            time.RunFor(_timeout);
            Assert.True(request.Attempt.IsCancellationRequested);
        });

    [Fact]
    public async Task Connection_continues_after_a_server_has_gone_away_during_a_write()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var connector = new GrpcConnector(_options);
        var callers = new ContinuationQueue();
        await using var connection = new StoreConnection(
            connector,
            $"{listener.LocalEndpoint}",
            _options,
            callers,
            isPipelined: false
        );
        var first = Send();

        using (var server = await listener.AcceptTcpClientAsync())
        {
            // An empty SETTINGS frame. The client then fills the flow-control window, and its write waits.
            await server.GetStream().WriteAsync(Convert.FromHexString("000000040000000000"));
            await server.GetStream().ReadExactlyAsync(new byte[65_535]);
            listener.Stop();
            // A GOAWAY frame which says that no stream was processed.
            await server.GetStream().WriteAsync(Convert.FromHexString("0000080700000000000000000000000000"));
            await Assert.ThrowsAsync<NodeUnreachableException>(() => first.WaitAsync(_timeout));
        }

        await Assert.ThrowsAsync<NodeUnreachableException>(() => Send().WaitAsync(_timeout));

        Task Send()
        {
            var put = new RawPutRequest { Value = ByteString.CopyFrom(new byte[1 << 20]) };
            return Enqueue(connection, callers, put).Task;
        }
    }

    /// <returns>The number of requests in each batch that the server has received.</returns>
    private static async Task<List<int>> BatchesOfAsync(int requests, bool isPipelined, bool runsSender)
    {
        await using var server = await GrpcServer.StartAsync((_, _) => Task.FromResult<IMessage>(new RawGetResponse()));
        using var connector = new GrpcConnector(_options);
        var callers = new HeldSender();
        await using var connection = new StoreConnection(connector, server.Address, _options, callers, isPipelined);

        var responses = new List<Task> { Send() };
        var sender = await callers.Sender.Task.WaitAsync(_timeout);
        while (responses.Count < requests)
            responses.Add(Send());
        if (runsSender)
            sender();
        try
        {
            await Task.WhenAll(responses).WaitAsync(_timeout);
        }
        finally
        {
            // The connection cannot close while its sender is held.
            sender();
        }

        return [.. server.Batches.Select(batch => batch.Requests.Count).Where(count => count > 0)];

        Task Send() => Enqueue(connection, callers, new RawGetRequest()).Task;
    }

    /// <summary>Lets a request wait for the sender, on a stream to a store that never answers.</summary>
    private static async Task AfterWaitAsync(TimeSpan wait, Func<StreamedRequest, VirtualTime, Task> check)
    {
        await using var server = await GrpcServer.StartAsync((_, _) => new TaskCompletionSource<IMessage>().Task);
        var time = new VirtualTime();
        var options = _options with { TimeProvider = time };
        using var connector = new GrpcConnector(options);
        var callers = new HeldSender();
        await using var connection = new StoreConnection(
            connector,
            server.Address,
            options,
            callers,
            isPipelined: false
        );
        var request = Enqueue(connection, callers, new RawPutRequest());
        var sender = await callers.Sender.Task.WaitAsync(_timeout);
        time.RunFor(wait);
        sender();
        await check(request, time);
    }

    private static StreamedRequest Enqueue(
        StoreConnection connection,
        IContinuationQueue callers,
        IRegionRequest message
    )
    {
        var attempt = new AttemptCancellation(_timeout, limit: 10 * _timeout, connection.Time, CancellationToken.None);
        var request = new StreamedRequest(
            message,
            message.CalculateSize(),
            new RequestSendState(),
            attempt,
            new PendingRequestLimiter(1),
            connection,
            callers
        );
        connection.Send(request);
        return request;
    }

    private sealed class HeldSender : IContinuationQueue
    {
        public TaskCompletionSource<Action> Sender { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void AddCaller(Action resume) => resume();

        public void AddSender(Action send) => Sender.SetResult(send);
    }
}
