using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Tests.Transport;

/// <summary>Tests the transport against a gRPC server in this process.</summary>
public sealed class GrpcTransportTests : IAsyncLifetime
{
    /// <summary>
    /// How long a test waits before it fails, as long as <see cref="Eventually"/> does. Only a call that hangs takes so
    /// long.
    /// </summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    /// <summary>
    /// The server shares its threads with other tests, so it may be unresponsive for a while. Tests of silence have
    /// options of their own.
    /// </summary>
    private static readonly TikvClientOptions _options = new() { SilenceTimeout = _timeout };

    private GrpcServer _server = null!;
    private GrpcTransport _transport = null!;
    private GrpcServer.Handler _handler = (request, _) => Task.FromResult(Echo(request));

    public async ValueTask InitializeAsync()
    {
        _server = await GrpcServer.StartAsync((request, cancellation) => _handler(request, cancellation));
        _transport = new GrpcTransport(_options);
    }

    public async ValueTask DisposeAsync()
    {
        await _transport.DisposeAsync().AsTask().WaitAsync(_timeout);
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task Request_is_answered()
    {
        Assert.Equal("k", (await GetAsync("k").WaitAsync(_timeout)).Value.ToStringUtf8());
    }

    [Fact]
    public async Task Requests_that_wait_share_batches()
    {
        var gets = Enumerable.Range(0, 2000).Select(i => GetAsync($"k{i:0000}")).ToList();
        var responses = await Task.WhenAll(gets).WaitAsync(_timeout);
        Assert.Equal(
            Enumerable.Range(0, 2000).Select(i => $"k{i:0000}"),
            responses.Select(r => r.Value.ToStringUtf8())
        );
        Assert.InRange(_server.Batches.Count, 1, 1000);
        Assert.All(_server.Batches, batch => Assert.InRange(batch.Requests.Count, 1, _options.MaxBatchRequests));
    }

    [Fact]
    public async Task Commit_passes_a_large_write_that_the_store_does_not_read()
    {
        using var reads = new ManualResetEventSlim();
        _handler = (request, cancellation) =>
        {
            // This blocks the loop that reads the request's stream.
            if (request is RawPutRequest)
                reads.Wait(cancellation);
            return Task.FromResult<IMessage>(ResponseTypeLookup.ResponseTo(request));
        };
        var large = new RawPutRequest { Value = ByteString.CopyFrom(new byte[1 << 20]) };
        var put = _transport.SendAsync(_server.Address, large, new RequestSendState(), Attempt());

        await _transport.SendAsync(_server.Address, new CommitRequest(), new RequestSendState(), Attempt());

        reads.Set();
        await put;
    }

    [Fact]
    public async Task Each_request_of_a_batch_is_answered_as_soon_as_it_is_done()
    {
        var held = Hold("held");
        var waiting = GetAsync("held");
        await held.Arrived.Task.WaitAsync(_timeout);
        Assert.Equal("k", (await GetAsync("k").WaitAsync(_timeout)).Value.ToStringUtf8());
        Assert.False(waiting.IsCompleted);
        held.Released.SetResult();
        Assert.Equal("held", (await waiting.WaitAsync(_timeout)).Value.ToStringUtf8());
    }

    [Fact]
    public async Task Caller_that_blocks_after_its_response_does_not_hold_up_other_requests()
    {
        var held = Hold("held");
        using var unblocked = new ManualResetEventSlim();
        var isBlocked = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var blocking = _transport
            .SendAsync(_server.Address, Get("held"), new RequestSendState(), Attempt())
            .ContinueWith(
                _ =>
                {
                    isBlocked.SetResult();
                    return unblocked.Wait(_timeout);
                },
                default,
                TaskContinuationOptions.ExecuteSynchronously,
                TaskScheduler.Default
            );
        held.Released.SetResult();
        await isBlocked.Task.WaitAsync(_timeout);
        await GetAsync("k").WaitAsync(_timeout);
        unblocked.Set();
        Assert.True(await blocking);
    }

    [Fact]
    public async Task Cancelled_request_may_have_arrived_and_makes_room_for_the_next_one()
    {
        await using var transport = new GrpcTransport(
            new TikvClientOptions { MaxPendingRequests = 1, SilenceTimeout = _timeout }
        );
        var held = Hold("held");
        using var cancellation = new CancellationTokenSource();
        var delivery = new RequestSendState();
        var lost = transport.SendAsync(_server.Address, Get("held"), delivery, Attempt(cancellation.Token));
        await held.Arrived.Task.WaitAsync(_timeout);
        var refused = new RequestSendState();
        var busy = await Assert.ThrowsAsync<NodeUnreachableException>(() =>
            transport.SendAsync(_server.Address, Get("k"), refused, Attempt())
        );
        Assert.True(busy.IsBusy);
        Assert.False(refused.MayHaveArrived());

        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => lost.WaitAsync(_timeout));
        Assert.True(delivery.MayHaveArrived());
        await transport.SendAsync(_server.Address, Get("k"), new RequestSendState(), Attempt()).WaitAsync(_timeout);
        await transport
            .SendAsync(_server.Address, new RawCASRequest(), new RequestSendState(), Attempt())
            .WaitAsync(_timeout);
        await transport.SendAsync(_server.Address, Get("k"), new RequestSendState(), Attempt()).WaitAsync(_timeout);
    }

    [Fact]
    public async Task Request_that_finds_no_connection_was_not_sent()
    {
        var address = FreeAddress();
        foreach (var request in new IRegionRequest[] { Get("k"), new RawCASRequest() })
        {
            var delivery = new RequestSendState();
            var e = await Assert.ThrowsAsync<NodeUnreachableException>(() =>
                _transport.SendAsync(address, request, delivery, Attempt()).WaitAsync(_timeout)
            );
            Assert.Contains("refused", e.Message, StringComparison.OrdinalIgnoreCase);
            Assert.Null(e.Status);
            Assert.False(delivery.MayHaveArrived());
        }
    }

    [Fact]
    public async Task Request_whose_connection_breaks_may_have_arrived()
    {
        var held = Hold("held");
        var swap = Hold(null);
        var deliveries = new[] { new RequestSendState(), new RequestSendState() };
        Task[] lost =
        [
            _transport.SendAsync(_server.Address, Get("held"), deliveries[0], Attempt()),
            _transport.SendAsync(_server.Address, new RawCASRequest(), deliveries[1], Attempt()),
        ];
        await Task.WhenAll(held.Arrived.Task, swap.Arrived.Task).WaitAsync(_timeout);
        await _server.KillAsync();
        foreach (var task in lost)
            await Assert.ThrowsAsync<NodeUnreachableException>(() => task.WaitAsync(_timeout));
        Assert.All(deliveries, delivery => Assert.True(delivery.MayHaveArrived()));
    }

    /// <summary>
    /// The listener behaves like a paused process: the kernel accepts connections, but nothing answers.
    /// </summary>
    [Fact]
    public async Task Node_that_does_not_answer_pings_is_reported_as_unreachable()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        await using var transport = new GrpcTransport(
            new TikvClientOptions { SilenceTimeout = TimeSpan.FromMilliseconds(200) }
        );
        var address = listener.LocalEndpoint.ToString()!;
        Task[] calls =
        [
            transport.SendAsync(address, Get("k"), new RequestSendState(), Attempt()),
            transport.SendAsync(address, new RawCASRequest(), new RequestSendState(), Attempt()),
        ];
        foreach (var call in calls)
        {
            var silent = await Assert.ThrowsAsync<NodeUnreachableException>(() => call.WaitAsync(_timeout));
            Assert.Contains("did not respond for 0.2 s", silent.Message);
        }
    }

    [Fact]
    public async Task Slow_node_that_answers_pings_is_waited_for()
    {
        await using var transport = new GrpcTransport(
            new TikvClientOptions { SilenceTimeout = TimeSpan.FromSeconds(2) }
        );
        var held = Hold("held");
        var get = transport.SendAsync(_server.Address, Get("held"), new RequestSendState(), Attempt());
        await Task.WhenAny(get, Task.Delay(TimeSpan.FromSeconds(5)));
        Assert.False(get.IsCompleted, get.Exception?.Message);
        held.Released.SetResult();
        await get.WaitAsync(_timeout);
    }

    [Fact]
    public void Node_counts_as_silent_after_several_unanswered_pings()
    {
        var silence = new UnresponsiveNodeDetector();
        bool[] Checks(int count) => [.. Enumerable.Range(0, count).Select(_ => silence.Check(isAwaited: true))];
        Assert.DoesNotContain(true, Checks(UnresponsiveNodeDetector.ChecksPerTimeout));
        silence.RecordActivity();
        Assert.DoesNotContain(true, Checks(UnresponsiveNodeDetector.ChecksPerTimeout));
        Assert.True(silence.Check(isAwaited: true));
        Assert.DoesNotContain(true, Checks(UnresponsiveNodeDetector.ChecksPerTimeout));
        Assert.False(silence.Check(isAwaited: false));
        Assert.DoesNotContain(true, Checks(UnresponsiveNodeDetector.ChecksPerTimeout));
    }

    [Fact]
    public async Task Large_response_does_not_hold_up_gets()
    {
        var value = ByteString.CopyFrom(new byte[64 << 20]);
        _handler = (request, _) =>
            Task.FromResult(
                request is RawScanRequest
                    ? new RawScanResponse { Kvs = { new KvPair { Value = value } } }
                    : Echo(request)
            );
        var scans = Enumerable
            .Range(0, 4)
            .Select(_ => _transport.SendAsync(_server.Address, new RawScanRequest(), new RequestSendState(), Attempt()))
            .ToList();
        for (var i = 0; i < 100; i++)
            await GetAsync("k").WaitAsync(_timeout);
        foreach (var scan in scans)
            Assert.Equal(value.Length, ((RawScanResponse)await scan.WaitAsync(_timeout)).Kvs[0].Value.Length);
    }

    [Fact]
    public async Task Timestamp_stream_is_reopened_after_a_failure()
    {
        var fails = false;
        _handler = (request, _) =>
            Task.FromResult<IMessage>(
                fails
                    ? throw new RpcException(new Status(StatusCode.Unavailable, "PD does not serve"))
                    : new TsoResponse { Count = ((TsoRequest)request).Count }
            );
        async Task<uint> TakeAsync(uint count) =>
            (
                (TsoResponse)
                    await _transport
                        .AskAsync(_server.Address, new TsoRequest { Count = count }, new RequestSendState(), Attempt())
                        .WaitAsync(_timeout)
            ).Count;
        Assert.Equal(1u, await TakeAsync(1));
        Assert.Equal(2u, await TakeAsync(2));
        fails = true;
        var refused = await Assert.ThrowsAsync<NodeUnreachableException>(() => TakeAsync(3));
        Assert.Equal(
            (StatusCode.Unavailable, true),
            (refused.Status, refused.Message.Contains("PD does not serve", StringComparison.Ordinal))
        );
        fails = false;
        Assert.Equal(4u, await TakeAsync(4));
    }

    [Fact]
    public async Task Unimplemented_call_is_reported_with_its_status()
    {
        var e = await Assert.ThrowsAsync<NodeUnreachableException>(() =>
            _transport
                .AskAsync(_server.Address, new GetGCStateRequest(), new RequestSendState(), Attempt())
                .WaitAsync(_timeout)
        );
        Assert.Equal(StatusCode.Unimplemented, e.Status);
    }

    [Fact]
    public async Task Unanswered_request_ends_when_its_token_is_cancelled()
    {
        _handler = async (_, cancellation) =>
        {
            await Task.Delay(Timeout.Infinite, cancellation);
            return new TsoResponse();
        };
        foreach (var request in new IPdRequest[] { new GetClusterIdentityRequest(), new TsoRequest() })
        {
            using var cancellation = new CancellationTokenSource(30);
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                _transport
                    .AskAsync(_server.Address, request, new RequestSendState(), Attempt(cancellation.Token))
                    .WaitAsync(_timeout)
            );
        }
    }

    [Fact]
    public async Task Closing_fails_pending_and_later_requests()
    {
        var held = Hold("held");
        var delivery = new RequestSendState();
        var get = _transport.SendAsync(_server.Address, Get("held"), delivery, Attempt());
        await held.Arrived.Task.WaitAsync(_timeout);
        await _transport.DisposeAsync().AsTask().WaitAsync(_timeout);
        var late = _transport.SendAsync(_server.Address, Get("k"), new RequestSendState(), Attempt());
        foreach (var task in new[] { get, late })
            Assert.Contains(
                "the client was closed",
                (await Assert.ThrowsAsync<NodeUnreachableException>(() => task.WaitAsync(_timeout))).Message
            );
        Assert.True(delivery.MayHaveArrived());
    }

    /// <summary>
    /// Holds all gets of a key until the test releases them. If the key is null, holds all compare-and-swaps instead.
    /// </summary>
    private (TaskCompletionSource Arrived, TaskCompletionSource Released) Hold(string? key)
    {
        var arrived = new TaskCompletionSource();
        var released = new TaskCompletionSource();
        var next = _handler;
        _handler = async (request, cancellation) =>
        {
            if (key is null ? request is RawCASRequest : request is RawGetRequest get && get.Key.ToStringUtf8() == key)
            {
                arrived.TrySetResult();
                await released.Task.WaitAsync(cancellation);
            }

            return await next(request, cancellation);
        };
        return (arrived, released);
    }

    private async Task<RawGetResponse> GetAsync(string key) =>
        Assert.IsType<RawGetResponse>(
            await _transport.SendAsync(_server.Address, Get(key), new RequestSendState(), Attempt())
        );

    private static RawGetRequest Get(string key) => new() { Key = ByteString.CopyFromUtf8(key) };

    private static AttemptCancellation Attempt(CancellationToken cancellation = default) =>
        new(_timeout, limit: _timeout, TimeProvider.System, cancellation);

    private static IMessage Echo(IMessage request) =>
        request switch
        {
            RawGetRequest get => new RawGetResponse { Value = get.Key },
            RawCASRequest => new RawCASResponse { Succeed = true },
            _ => throw new NotSupportedException(request.Descriptor.FullName),
        };

    private static string FreeAddress()
    {
        using var unused = new TcpListener(IPAddress.Loopback, 0);
        unused.Start();
        return unused.LocalEndpoint.ToString()!;
    }
}
