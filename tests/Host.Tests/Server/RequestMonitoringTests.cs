using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using Akka.Actor;
using Akka.Configuration;
using Google.Protobuf;
using Grpc.Net.Client;
using Microsoft.Extensions.Logging;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Host.Server;
using TiKvActors.Host.Terminal;
using TiKvActors.Hosting;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Tests.Server;

/// <summary>Tests the metrics, the slow log and the traces of requests on real nodes.</summary>
public sealed class RequestMonitoringTests
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Request_counts_once_on_every_way_in()
    {
        await using var cluster = await TikvTestCluster
            .StartAsync(new TikvTestClusterOptions { Nodes = 3 })
            .WaitAsync(_timeout);
        var nodes = cluster.Nodes.Select(node => Tikv.Get(node.Node.System)).ToList();
        await using var remote = await TikvClient.ConnectAsync(cluster.ConnectionString);
        await remote.Raw.PutAsync("batch", "v");
        Assert.Equal(1, CountPuts(nodes));

        // One of the nodes leads the region. The other two send their clients' requests and their routed ones to it.
        foreach (var node in cluster.Nodes)
        {
            await node.Client.Raw.PutAsync("embedded", "v");
            Assert.Equal(
                new RawPutResponse(),
                await Tikv.Get(node.Node.System).Gateway!.Ask<RawPutResponse>(Put(), _timeout)
            );
            using var channel = GrpcChannel.ForAddress($"http://{node.Node.Ports!.StoreAddress}");
            Assert.Equal(new RawPutResponse(), await new Protocol.Tikvpb.Tikv.TikvClient(channel).RawPutAsync(Put()));
        }

        Assert.Equal(10, CountPuts(nodes));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Slow_log_names_the_wait_for_a_lock_and_logs_no_key()
    {
        using var application = new TestApplication();
        using var loggers = LoggerFactory.Create(logging => logging.AddProvider(application));
        var log = application.Log.Select(entry => entry.Text);
        var options = new TikvTestClusterOptions { LoggerFactory = loggers };
        await using var cluster = await TikvTestCluster.StartAsync(options).WaitAsync(_timeout);
        var monitor = Tikv.Get(cluster.Nodes[0].Node.System).RequestMonitor;
        var pessimistic = new TransactionOptions { Pessimistic = true };
        await using var holder = await cluster.Client.Transactions.BeginAsync(pessimistic);
        await holder.LockAsync("secret");
        await using var waiter = await cluster.Client.Transactions.BeginAsync(pessimistic);
        var locking = waiter.LockAsync("secret", _timeout);

        // The waiter asks again after each wait.
        await Eventually.TrueAsync(
            () =>
                log.Any(line =>
                    line.Contains("TKA503 Slow kv_pessimistic_lock", StringComparison.Ordinal)
                    && line.Contains("mostly in lock_wait", StringComparison.Ordinal)
                ),
            () => string.Join('\n', log)
        );
        await holder.CommitAsync();
        await locking;

        var slow = monitor.SlowRequests().Last(request => request.StartTs == waiter.StartTimestamp);
        Assert.Equal("lock_wait", slow.Stages.MaxBy(stage => stage.Micros)!.Stage);
        Assert.InRange(slow.Stages.Sum(stage => (long)stage.Micros) - (long)slow.Micros, -10, 10);
        Assert.EndsWith("secret", slow.Key.ToStringUtf8(), StringComparison.Ordinal);
        Assert.DoesNotContain(log, line => line.Contains("secret", StringComparison.Ordinal));
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Trace_follows_a_put_from_the_client_through_the_Raft_group_and_metrics_have_its_histograms(
        bool isGrpc
    )
    {
        await using var collector = await OtlpReceiver.StartAsync(isGrpc);
        using var directory = new TemporaryDirectory();
        var settings = directory.File("traces.conf");
        await File.WriteAllTextAsync(
            settings,
            $"tikv.monitoring {{ otlp-endpoint = \"{collector.Endpoint}\", trace-sample-ratio = 1 }}"
        );
        await using var playground = await PlaygroundProcess.StartAsync($"--ephemeral --config \"{settings}\"");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        await client.Raw.PutAsync("first", "v");
        await client.Raw.CompareAndSwapAsync("first", "v"u8.ToArray(), "w");
        var call = await TraceAsync(() => client.Raw.PutAsync("traced", "v"));

        using var http = new HttpClient();
        var metrics = await http.GetStringAsync(new Uri($"{playground.Management}/metrics"));
        Assert.Matches("""tikv_requests_total\{node="[^"]+",result="ok",type="raw_put"\} 2\n""", metrics);
        Assert.Matches(
            """tikv_grpc_msg_duration_seconds_bucket\{node="[^"]+",type="raw_put",le="\+Inf"\} [1-9]""",
            metrics
        );
        Assert.Matches(
            """tikv_request_stage_duration_seconds_count\{access="write",node="[^"]+",stage="persist"\} 3\n""",
            metrics
        );
        Assert.Contains("# TYPE tikv_grpc_msg_fail_total counter\n", metrics, StringComparison.Ordinal);
        Assert.All(["scheduler_latch_wait", "raftstore_commit_log", "raftstore_append_log", "raftstore_apply"], name =>
            Assert.Contains($"# TYPE tikv_{name}_duration_seconds histogram\n", metrics, StringComparison.Ordinal)
        );

        // The playground sends the remaining spans when it ends.
        Assert.Equal(0, await playground.TerminateAsync());
        var trace = collector.Spans.Where(span => span.TraceId == call.TraceId.ToHexString()).ToList();
        var put = Assert.Single(trace, span =>
            span.Name == "raw_put" && trace.Any(s => s.Name == "commit" && s.ParentId == span.Id)
        );
        Assert.Equal(call.SpanId.ToHexString(), put.ParentId);
        var stages = trace.Where(span => span.ParentId == put.Id).ToLookup(span => span.Name == "follower_persist");
        Assert.Equal(["queue", "propose", "persist", "commit"], stages[false].Select(span => span.Name));
        // The commit needs only one of the followers.
        Assert.InRange(stages[true].Count(), 1, 2);
        Assert.Distinct(stages[true].Select(span => span.Node).Append(put.Node));
        // The client had not sampled this call.
        Assert.Contains(collector.Spans, span => span is { Name: "raw_compare_and_swap", ParentId: "" });
    }

    [Theory]
    [InlineData("collector:4317")]
    [InlineData("127.0.0.1:4317")]
    public void Collector_without_a_URL_is_refused(string endpoint)
    {
        var settings = ConfigurationFactory.ParseString($"tikv.monitoring.otlp-endpoint = \"{endpoint}\"");
        var refusal = Assert.Throws<CommandException>(() => TraceExport.Start(settings));
        Assert.Contains("tikv.monitoring.otlp-endpoint", refusal.Message, StringComparison.Ordinal);
    }

    private static RawPutRequest Put() =>
        new()
        {
            Context = new Context { ApiVersion = APIVersion.V2 },
            Key = new RawKeySpace(APIVersion.V2, KeyspaceId.Default).ToRequestKey("routed"u8),
            Value = ByteString.CopyFromUtf8("v"),
        };

    /// <summary>Returns the number of successful puts in the nodes' metrics.</summary>
    private static long CountPuts(IReadOnlyList<TikvExtension> nodes)
    {
        var puts = 0L;
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, self) =>
        {
            if (instrument.Name == "tikv.requests")
                self.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>(
            (_, count, tags, _) =>
            {
                if (
                    tags is [{ Value: string node }, { Value: "ok" }, { Value: "raw_put" }]
                    && nodes.Any(n => n.Address == node)
                )
                    puts += count;
            }
        );
        listener.Start();
        listener.RecordObservableInstruments();
        return puts;
    }

    /// <summary>
    /// Makes one call of a client with a sampled span, and returns that. Other tests' calls are not sampled.
    /// </summary>
    private static async Task<Activity> TraceAsync(Func<Task> call)
    {
        using var parent = new Activity("test").Start();
        var spans = new ConcurrentQueue<Activity>();
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == TikvClient.TelemetryName,
            Sample = (ref options) =>
                options.TraceId == parent.TraceId
                    ? ActivitySamplingResult.AllDataAndRecorded
                    : ActivitySamplingResult.None,
            ActivityStopped = spans.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        await call();
        return Assert.Single(spans, span => span.Parent == parent);
    }
}
