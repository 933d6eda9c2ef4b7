using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Regions.Monitoring;

namespace TiKvActors.Regions.Tests.Monitoring;

/// <summary>
/// Tests counts, percentiles and the slow log. Listeners hear all tests of the process, so each has its own node.
/// </summary>
public sealed class RequestMonitorTests : IDisposable
{
    private readonly VirtualTime _time = new();
    private readonly List<(SlowRequest Request, int NotLogged)> _logged = [];
    private readonly RequestMonitor _monitor;

    public RequestMonitorTests() =>
        _monitor = new RequestMonitor(
            Guid.NewGuid().ToString(),
            new RequestMonitorSettings(TimeSpan.FromMilliseconds(300), TraceSampleRatio: 0),
            _time,
            (request, notLogged) => _logged.Add((request, notLogged))
        );

    public static TheoryData<string, bool, IMessage> Responses =>
        new()
        {
            {
                "ok",
                false,
                new RawGetResponse { NotFound = true }
            },
            {
                "ok",
                false,
                new ScanResponse { Pairs = { new KvPair() } }
            },
            {
                "not_leader",
                true,
                new PrewriteResponse { RegionError = RegionErrors.NotLeader(1, null) }
            },
            {
                "region_error",
                true,
                new ReadIndexResponse { RegionError = RegionErrors.Other("other") }
            },
            {
                "refused",
                true,
                new RawPutResponse { Error = "the key is empty" }
            },
            {
                "refused",
                true,
                new GetResponse { Error = new KeyError { Abort = "the key is empty" } }
            },
            {
                "locked",
                false,
                new BatchGetResponse
                {
                    Pairs =
                    {
                        new KvPair(),
                        new KvPair { Error = new KeyError { Locked = new() } },
                    },
                }
            },
            {
                "write_conflict",
                false,
                new PrewriteResponse
                {
                    Errors =
                    {
                        new KeyError { Conflict = new(), Retryable = "conflict" },
                    },
                }
            },
            {
                "deadlock",
                false,
                new PessimisticLockResponse { Errors = { new KeyError { Deadlock = new() } } }
            },
            {
                "key_error",
                false,
                new CheckTxnStatusResponse { Error = new KeyError { TxnNotFound = new() } }
            },
        };

    public void Dispose() => _monitor.Dispose();

    [Fact]
    public void Sample_has_the_requests_since_the_previous_one()
    {
        for (var i = 0; i < 200; i++)
            Serve(new RawGetRequest(), new RawGetResponse(), i < 2 ? 100 : 1);
        for (var i = 0; i < 200; i++)
            Serve(new RawPutRequest(), new RawPutResponse { Error = i < 5 ? "refused" : "" }, i < 3 ? 100 : 1);

        var sample = TakeSample();
        Assert.Equal((200ul, 200ul, 5ul), (sample.Reads, sample.Writes, sample.Errors));
        Assert.InRange(sample.ReadP99Micros, 1000u, 1070u);
        Assert.InRange(sample.WriteP99Micros, 100_000u, 107_000u);
        Assert.Equal(new NodeSample(), TakeSample());
    }

    [Fact]
    public void Sample_has_lock_waits_apart_from_the_write_latency()
    {
        var watched = Begin(new PessimisticLockRequest());
        _time.Pass(TimeSpan.FromMilliseconds(2));
        watched.Timeline.Enter(RequestStage.LockWait);
        _time.Pass(TimeSpan.FromMilliseconds(800));
        _monitor.End(watched, new PessimisticLockResponse());

        var sample = TakeSample();
        Assert.InRange(sample.WriteP99Micros, 2000u, 2140u);
        Assert.Equal(800_000ul, sample.LockWaitMicros);
        Assert.Equal(new NodeSample(), TakeSample());
    }

    [Fact]
    public void Sample_counts_a_missing_leader_as_an_error_but_no_redirect()
    {
        Serve(new RawGetRequest(), new RawGetResponse { RegionError = RegionErrors.NotLeader(1, new() { Id = 2 }) }, 1);
        Serve(new RawGetRequest(), new RawGetResponse { RegionError = new() { EpochNotMatch = new() } }, 1);
        Assert.Equal(0ul, TakeSample().Errors);
        Serve(new RawGetRequest(), new RawGetResponse { RegionError = RegionErrors.NotLeader(1, null) }, 1);
        Assert.Equal(1ul, TakeSample().Errors);
    }

    [Fact]
    public void Percentile_is_at_most_seven_percent_too_high_for_any_duration()
    {
        var latencies = new RecentLatencies();
        for (var micros = 1.0; micros < uint.MaxValue; micros = Math.Ceiling(micros * 1.01))
        {
            latencies.Add((micros + 0.5) / 1e6);
            Assert.InRange(latencies.Take().P99Micros, micros, micros * 1.07);
        }

        latencies.Add(1e9);
        Assert.Equal((1ul, uint.MaxValue), latencies.Take());
    }

    [Fact]
    public async Task Samples_lose_no_request_that_ends_while_they_are_taken()
    {
        var serving = Task.WhenAll(
            Enumerable
                .Range(0, 2)
                .Select(_ =>
                    Task.Run(() =>
                    {
                        for (var i = 0; i < 50_000; i++)
                            _monitor.End(Begin(new RawGetRequest()), new RawGetResponse());
                    })
                )
        );
        var reads = 0ul;
        while (!serving.IsCompleted)
            reads += TakeSample().Reads;
        await serving;
        Assert.Equal(100_000ul, reads + TakeSample().Reads);
    }

    [Theory]
    [MemberData(nameof(Responses), DisableDiscoveryEnumeration = true)]
    public void Response_has_a_result(string name, bool isFailure, IMessage response) =>
        Assert.Equal(
            (name, isFailure),
            (RequestResultLabel.Of(response).Name, RequestResultLabel.Of(response).IsFailure)
        );

    [Fact]
    public void Every_request_about_data_has_a_kind_with_the_name_of_its_call()
    {
        foreach (var method in TikvpbReflection.Descriptor.Services[0].Methods)
        {
            if (
                method.InputType.Parser.ParseFrom(ByteString.Empty) is not IRegionRequest request
                || request is GetHealthFeedbackRequest or GetLockWaitInfoRequest
            )
                continue;
            var kind = RequestKind.Of(request);
            Assert.Equal(method.Name, kind?.Name.Replace("_", "", StringComparison.Ordinal), ignoreCase: true);
            Assert.Equal(0ul, kind!.SubjectOf(request).StartTs);
        }
    }

    [Fact]
    public void Slow_request_is_kept_with_its_stages_and_the_start_of_its_key()
    {
        Serve(new RawGetRequest(), new RawGetResponse(), 299);
        var watched = Begin(
            new PessimisticLockRequest
            {
                Context = new Context { RegionId = 8 },
                StartVersion = 42,
                Mutations = { new Mutation { Key = ByteString.CopyFrom(new byte[1000]) } },
            }
        );
        foreach (var stage in new[] { RequestStage.Latch, RequestStage.LockWait, RequestStage.Latch })
        {
            _time.Pass(TimeSpan.FromMilliseconds(watched.Timeline.Stage == RequestStage.LockWait ? 400 : 2));
            watched.Timeline.Enter(stage);
        }

        _time.Pass(TimeSpan.FromMilliseconds(1));
        _monitor.End(watched, new PessimisticLockResponse { Errors = { new KeyError { Locked = new() } } });

        var slow = Assert.Single(_monitor.SlowRequests());
        Assert.Equal(
            ("kv_pessimistic_lock", 8ul, 42ul, 256),
            (slow.Kind, slow.RegionId, slow.StartTs, slow.Key.Length)
        );
        Assert.Equal((405_000ul, 704L, "locked"), (slow.Micros, slow.EndMillis, slow.Result));
        Assert.Equal(
            [("queue", 2000ul), ("latch", 3000ul), ("lock_wait", 400_000ul)],
            slow.Stages.Select(s => (s.Stage, s.Micros))
        );
    }

    [Fact]
    public void Slow_log_keeps_the_newest_requests_and_logs_one_each_second()
    {
        var waiting = Enumerable.Range(1, 300).Select(i => Begin(new GetRequest { Version = (ulong)i })).ToList();
        _time.Pass(TimeSpan.FromMilliseconds(500));
        waiting.ForEach(watched => _monitor.End(watched, new GetResponse()));
        Serve(new GetRequest { Version = 301 }, new GetResponse(), 1000);

        Assert.Equal(
            Enumerable.Range(0, SlowLog.Capacity).Select(i => 301 - (ulong)i),
            _monitor.SlowRequests().Select(r => r.StartTs)
        );
        Assert.Equal([(1ul, 0), (301ul, 299)], _logged.Select(line => (line.Request.StartTs, line.NotLogged)));
    }

    [Fact]
    public void Only_requests_of_clients_count()
    {
        Assert.Null(
            _monitor.Begin(
                new ScanLockRequest { Context = new Context { Sender = RequestSender.Node } },
                _time.GetTimestamp()
            )
        );
        Serve(
            new RawPutRequest { Context = new Context { Sender = RequestSender.LocalSubrequest } },
            new RawPutResponse(),
            500
        );
        Assert.Equal(new NodeSample(), TakeSample());
        Assert.Single(_monitor.SlowRequests());
    }

    [Fact]
    public void Metrics_have_every_request_and_the_stages_of_every_write()
    {
        var measured = new ConcurrentQueue<string>();
        using var listener = new MeterListener
        {
            InstrumentPublished = (instrument, self) => self.EnableMeasurementEvents(instrument),
        };
        listener.SetMeasurementEventCallback<long>(
            (instrument, value, tags, _) => Add(instrument, value, tags.ToArray())
        );
        listener.SetMeasurementEventCallback<double>(
            (instrument, value, tags, _) => Add(instrument, value * 1000, tags.ToArray())
        );
        listener.Start();

        var put = Begin(new RawPutRequest());
        foreach (var stage in new[] { RequestStage.Latch, RequestStage.Persist, RequestStage.Commit })
        {
            put.Timeline.Enter(stage);
            _time.Pass(TimeSpan.FromMilliseconds(2));
        }

        _monitor.End(put, new RawPutResponse());
        Serve(new RawDeleteRequest(), new RawDeleteResponse { RegionError = RegionErrors.NotLeader(1, null) }, 1);
        listener.RecordObservableInstruments();

        string[] expected =
        [
            "tikv.grpc.msg.duration raw_delete 1",
            "tikv.grpc.msg.duration raw_put 6",
            "tikv.grpc.msg.fail raw_delete 1",
            "tikv.grpc.msg.fail raw_put 0",
            "tikv.raftstore.commit_log.duration 4",
            "tikv.scheduler.latch_wait.duration raw_put 2",
            "tikv.request.stage.duration write queue 0",
            "tikv.request.stage.duration write queue 1",
            "tikv.request.stage.duration write latch 2",
            "tikv.request.stage.duration write persist 2",
            "tikv.request.stage.duration write commit 2",
            "tikv.requests not_leader raw_delete 1",
            "tikv.requests ok raw_put 1",
        ];
        Assert.Equal(expected.Order(), measured.Order());

        void Add(Instrument instrument, double value, KeyValuePair<string, object?>[] tags)
        {
            var labels = string.Concat(tags.Where(tag => tag.Key != "node").Select(tag => $"{tag.Value} "));
            if (tags.Contains(new("node", _monitor.Node)))
                measured.Enqueue($"{instrument.Name} {labels}{value:0}");
        }
    }

    private MonitoredRequest Begin(IRegionRequest request) => _monitor.Begin(request, _time.GetTimestamp())!.Value;

    private void Serve(IRegionRequest request, IMessage response, double milliseconds)
    {
        var watched = Begin(request);
        _time.Pass(TimeSpan.FromMilliseconds(milliseconds));
        _monitor.End(watched, response);
    }

    private NodeSample TakeSample()
    {
        var sample = new NodeSample();
        _monitor.TakeSample(sample);
        return sample;
    }
}
