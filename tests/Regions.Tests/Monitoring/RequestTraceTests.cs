using System.Diagnostics;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Monitoring;

namespace TiKvActors.Regions.Tests.Monitoring;

/// <summary>
/// Tests the spans of requests. Other tests start none, because they neither send a context nor sample.
/// </summary>
public sealed class RequestTraceTests : IDisposable
{
    private const string TraceId = "0123456789abcdef0123456789abcdef";
    private const string ClientSpan = "0123456789abcdef";
    private const string Sampled = $"00-{TraceId}-{ClientSpan}-01";

    private readonly VirtualTime _time = new();
    private readonly List<Activity> _spans = [];
    private readonly ActivityListener _listener;

    public RequestTraceTests() =>
        ActivitySource.AddActivityListener(
            _listener = new ActivityListener
            {
                ShouldListenTo = source => source.Name == RequestTrace.SourceName,
                Sample = (ref _) => ActivitySamplingResult.AllDataAndRecorded,
                ActivityStopped = _spans.Add,
            }
        );

    public void Dispose() => _listener.Dispose();

    [Fact]
    public void Trace_has_the_stages_on_the_leader_and_the_write_of_a_follower()
    {
        using var leaderNode = NewMonitor("leader", ratio: 0);
        using var followerNode = NewMonitor("follower", ratio: 0);
        var leader = new ReplicaLatencyMonitor(leaderNode, 8);
        var follower = new ReplicaLatencyMonitor(followerNode, 8);
        var put = leaderNode.Begin(Put(Sampled), _time.GetTimestamp())!.Value;
        leader.OnSubmitted(put.Timeline);
        _time.Pass(TimeSpan.FromMilliseconds(1));
        put.Timeline.EnterLog(7);
        Assert.Null(Send(leader, index: 6).Traces);

        // The follower is writing the previous entry when this one arrives, twice.
        follower.OnPersisting(new RaftAdvanced { Entries = { new Entry { Index = 6 } } });
        follower.OnReceived(Send(leader, index: 7).Traces, lastIndex: 6);
        follower.OnReceived(Send(leader, index: 7).Traces, lastIndex: 7);
        _time.Pass(TimeSpan.FromMilliseconds(2));
        follower.OnPersisted();
        follower.OnPersisting(new RaftAdvanced { Entries = { new Entry { Index = 7 } } });
        _time.Pass(TimeSpan.FromMilliseconds(2));
        follower.OnPersisted();
        leaderNode.End(put, new RawPutResponse());

        Assert.Null(Send(leader, index: 7).Traces);
        var request = _spans[^1];
        Assert.Equal((TraceId, ClientSpan), (request.TraceId.ToHexString(), request.ParentSpanId.ToHexString()));
        Assert.Equal(
            [("follower_persist", 1.0, 4.0), ("queue", 0.0, 1.0), ("propose", 1.0, 4.0), ("raw_put", 0.0, 5.0)],
            _spans.Select(s =>
                (s.DisplayName, (s.StartTimeUtc - request.StartTimeUtc).TotalMilliseconds, s.Duration.TotalMilliseconds)
            )
        );
        Assert.All(_spans[..^1], span => Assert.Equal(request.SpanId, span.ParentSpanId));
        Assert.Equal("follower", _spans[0].GetTagItem("tikv.node"));
        Assert.Equal(TraceId, Assert.Single(leaderNode.SlowRequests()).TraceId);
    }

    [Theory]
    [InlineData(Sampled, 0, true)]
    [InlineData($"00-{TraceId}-{ClientSpan}-00", 1, false)]
    [InlineData("", 0, false)]
    [InlineData("", 1, true)]
    [InlineData("nonsense", 0, false)]
    [InlineData("nonsense", 1, true)]
    public void Client_decides_whether_a_request_is_traced_or_else_the_ratio_does(
        string traceParent,
        double ratio,
        bool isTraced
    )
    {
        using var monitor = NewMonitor("node", ratio);
        monitor.End(monitor.Begin(Put(traceParent), _time.GetTimestamp())!.Value, new RawPutResponse());
        Assert.Equal(isTraced, _spans.Count > 0);
    }

    [Fact]
    public void Request_neither_joins_nor_replaces_the_span_of_its_thread()
    {
        using var monitor = NewMonitor("node", ratio: 1);
        using var own = new Activity("own").Start();
        var put = monitor.Begin(Put(""), _time.GetTimestamp())!.Value;
        Assert.Same(own, Activity.Current);
        monitor.End(put, new RawPutResponse { Error = "secret" });
        Assert.Same(own, Activity.Current);
        Assert.NotEqual(own.TraceId, _spans[^1].TraceId);
        Assert.Equal((ActivityStatusCode.Error, "refused"), (_spans[^1].Status, _spans[^1].GetTagItem("error.type")));
    }

    private static RawPutRequest Put(string traceParent) =>
        new()
        {
            Context = new Context { RegionId = 8, TraceParent = traceParent },
        };

    private static RaftMessage Send(ReplicaLatencyMonitor leader, ulong index)
    {
        var append = new Message { MsgType = MessageType.MsgAppend, Entries = { new Entry { Index = index } } };
        var message = new RaftMessage { Message = append };
        leader.OnSending(message);
        return message;
    }

    private RequestMonitor NewMonitor(string node, double ratio) =>
        new(node, new RequestMonitorSettings(TimeSpan.Zero, ratio), _time, (_, _) => { });
}
