using TiKvActors.Client.Admin;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests;

public class TimestampClientTests
{
    private const ulong First = (1UL << 20) - 2;

    private readonly FakeCluster _cluster = new();
    private readonly VirtualTime _time = new();

    private IEnumerable<uint> Counts =>
        _cluster.PdRequests.Select(r => r.Request).OfType<TsoRequest>().Select(r => r.Count);

    /// <summary>An address that the user has not listed may not be reachable from the client.</summary>
    [Theory]
    [InlineData("n1:1,n2:2", "n2:2")]
    [InlineData("n1:1,n3:3", "n1:1")]
    public async Task Requests_go_to_the_node_that_runs_PD_if_it_is_one_of_the_endpoints(string endpoints, string asked)
    {
        _cluster.LeaderUrl = "http://n2:2";
        await using var tikv = await _cluster.ConnectAsync(endpoints: endpoints);
        await tikv.Admin.GetTimestampAsync();
        Assert.Equal(asked, _cluster.PdRequests.Single(r => r.Request is TsoRequest).Address);
    }

    [Fact]
    public async Task Callers_that_arrive_during_a_request_share_the_next_one()
    {
        var admin = await ConnectAsync();
        var gate = new TaskCompletionSource<IPdResponse?>();
        _cluster.OnPd = (_, _, _) => gate.Task;
        var first = admin.GetTimestampAsync();
        var others = Enumerable.Range(0, 2).Select(_ => admin.GetTimestampAsync()).ToList();
        Assert.Equal([1u], Counts);
        _cluster.OnPd = null;
        gate.SetResult(null);
        Assert.Equal(First, await first);
        Assert.Equal(new[] { First + 1, First + 2 }, await Task.WhenAll(others));
        Assert.Equal([1u, 2u], Counts);
        Assert.Equal(First + 3, await admin.GetTimestampAsync());
    }

    [Fact]
    public async Task Callers_that_are_answered_together_share_their_next_request()
    {
        var turns = new ManualCallerQueue();
        _cluster.Callers = turns;
        var admin = await ConnectAsync();
        _time.Run(() =>
        {
            var callers = Task.WhenAll(Enumerable.Range(0, 20).Select(_ => AskTwiceAsync()));
            while (turns.TryDequeue(out var turn))
                turn();
            return callers;
        });
        Assert.Equal([20u, 20u], Counts);

        async Task AskTwiceAsync()
        {
            await admin.GetTimestampAsync().ConfigureAwait(false);
            await admin.GetTimestampAsync().ConfigureAwait(false);
        }
    }

    [Fact]
    public async Task Callers_that_share_a_request_get_distinct_timestamps()
    {
        var admin = await ConnectAsync();
        var gate = new TaskCompletionSource<IPdResponse?>();
        _cluster.OnPd = (_, _, _) => gate.Task;
        var one = admin.GetTimestampAsync();
        var three = admin.GetTimestampsAsync(3);
        var another = admin.GetTimestampAsync();
        var most = admin.GetTimestampsAsync(1 << 18);
        _cluster.OnPd = null;
        gate.SetResult(null);
        var firsts = await Task.WhenAll(one, three, another, most);
        Assert.Equal([First, First + 1, First + 4, First + 5], firsts);
        Assert.Equal([1u, 4u, 1u << 18], Counts);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => admin.GetTimestampsAsync(0));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => admin.GetTimestampsAsync((1 << 18) + 1));
    }

    /// <summary>
    /// The first caller's request is retried for this caller alone. The second caller waits for the next request.
    /// </summary>
    [Fact]
    public async Task Request_with_a_lost_response_is_repeated_with_the_same_callers()
    {
        var admin = await ConnectAsync();
        var lost = new TaskCompletionSource<IPdResponse?>();
        _cluster.OnPd = (_, _, _) => lost.Task;
        var first = admin.GetTimestampAsync();
        var second = admin.GetTimestampAsync();
        _cluster.OnPd = null;
        lost.SetException(new NodeUnreachableException("n1:1", "gone"));
        await PassUntilAsync(() => first.IsCompleted);
        Assert.True(await first < await second);
        Assert.Equal([1u, 1u, 1u], Counts);
    }

    [Fact]
    public async Task Refusal_fails_only_the_callers_that_share_the_request()
    {
        var admin = await ConnectAsync();
        var gate = new TaskCompletionSource<IPdResponse?>();
        _cluster.OnPd = (_, _, _) => gate.Task;
        var refused = admin.GetTimestampAsync();
        var served = admin.GetTimestampAsync();
        _cluster.OnPd = null;
        gate.SetResult(
            new TsoResponse
            {
                Header = new ResponseHeader
                {
                    ClusterId = FakeCluster.Id,
                    Error = new Error { Type = ErrorType.Unknown, Message = "no" },
                },
            }
        );
        Assert.Contains("no", (await Assert.ThrowsAsync<ServerErrorException>(() => refused)).Message);
        Assert.Equal(First, await served);
    }

    [Fact]
    public async Task Response_with_another_number_of_timestamps_is_refused()
    {
        var admin = await ConnectAsync();
        _cluster.OnPd = (_, _, _) =>
            Task.FromResult<IPdResponse?>(
                new TsoResponse
                {
                    Header = new ResponseHeader { ClusterId = FakeCluster.Id },
                    Count = 2,
                    Timestamp = new Timestamp { Physical = 1 },
                }
            );
        await Assert.ThrowsAsync<ServerErrorException>(() => admin.GetTimestampAsync());
    }

    [Fact]
    public async Task Each_caller_times_out_at_its_own_deadline()
    {
        var admin = await ConnectAsync();
        _cluster.OnPd = (_, _, _) => Task.FromException<IPdResponse?>(new NodeUnreachableException("n1:1", "away"));
        var begin = _time.GetTimestamp();
        var first = admin.GetTimestampAsync();
        await PassUntilAsync(() => _time.GetElapsedTime(begin) > TimeSpan.FromSeconds(5));
        var middle = _time.GetTimestamp();
        var second = admin.GetTimestampAsync();
        await EndsAtItsDeadlineAsync(first, begin);
        await Assert.ThrowsAsync<DeadlineExceededException>(() => first);
        Assert.False(second.IsCompleted);
        await EndsAtItsDeadlineAsync(second, middle);
        Assert.Matches(
            "within 10 s.*away",
            (await Assert.ThrowsAsync<DeadlineExceededException>(() => second)).Message
        );
        _cluster.OnPd = null;
        Assert.Equal(First, await admin.GetTimestampAsync());
    }

    [Fact]
    public async Task Cancelled_caller_does_not_affect_callers_of_the_same_request()
    {
        var admin = await ConnectAsync();
        var gate = new TaskCompletionSource<IPdResponse?>();
        _cluster.OnPd = (_, _, _) => gate.Task;
        using var cancellation = new CancellationTokenSource();
        var cancelled = admin.GetTimestampAsync(cancellation.Token);
        var other = admin.GetTimestampAsync();
        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled);
        _cluster.OnPd = null;
        gate.SetResult(null);
        Assert.Equal(First + 1, await other);
    }

    /// <summary>The call ends on another thread, so the clock must stand still at its deadline.</summary>
    private async Task EndsAtItsDeadlineAsync(Task call, long began)
    {
        var timeout = TimeSpan.FromSeconds(10);
        await PassUntilAsync(() => call.IsCompleted || _time.GetElapsedTime(began) >= timeout);
        await Eventually.TrueAsync(() => call.IsCompleted, "the call ends");
        Assert.Equal(timeout, _time.GetElapsedTime(began));
    }

    private async Task PassUntilAsync(Func<bool> isReached)
    {
        while (!isReached())
        {
            if (!_time.TryFireNext())
                await Task.Yield();
        }
    }

    private async Task<AdminApi> ConnectAsync()
    {
        var options = new TikvClientOptions
        {
            TimeProvider = _time,
            Random = new Random(1),
            CallTimeout = TimeSpan.FromSeconds(10),
        };
        return (await _cluster.ConnectAsync(options)).Admin;
    }

    private sealed class ManualCallerQueue : Queue<Action>, IContinuationQueue
    {
        public void AddCaller(Action resume) => Enqueue(resume);

        public void AddSender(Action send) => Enqueue(send);
    }
}
