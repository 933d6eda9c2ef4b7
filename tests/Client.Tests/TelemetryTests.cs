using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Tests.Transport;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests;

/// <summary>
/// Tests spans, metrics and the log. Listeners hear all tests of the process, so these look only at their own trace.
/// </summary>
public sealed class TelemetryTests : IDisposable, ILoggerFactory, ILogger
{
    private readonly FakeCluster _cluster = new();
    private readonly ActivityTraceId _trace = ActivityTraceId.CreateRandom();
    private readonly ConcurrentQueue<Activity> _spans = new();
    private readonly ConcurrentQueue<string> _log = new();
    private readonly ActivityListener _listener;

    public TelemetryTests() =>
        ActivitySource.AddActivityListener(
            _listener = new ActivityListener
            {
                ShouldListenTo = source => source.Name is TikvClient.TelemetryName or "Grpc.Net.Client",
                Sample = (ref options) =>
                    options.TraceId == _trace ? ActivitySamplingResult.AllData : ActivitySamplingResult.None,
                ActivityStarted = span =>
                {
                    if (span.TraceId == _trace)
                        _spans.Enqueue(span);
                },
            }
        );

    public void Dispose() => _listener.Dispose();

    [Fact]
    public async Task Span_of_a_call_has_its_region_and_retries()
    {
        var failures = 2;
        _cluster.OnKv = (_, _, _, _) =>
            Task.FromResult<IRegionResponse?>(
                failures-- > 0 ? new RawGetResponse { RegionError = RegionErrors.NotLeader(1, null) } : null
            );
        await using var client = _cluster.NewClient(new TikvClientOptions { LoggerFactory = this });
        using var request = StartRequest();
        await client.Raw.GetAsync("secret");

        var span = Assert.Single(_spans, span => span.Parent == request);
        Assert.Equal(("raw.get DEFAULT", ActivityKind.Client), (span.DisplayName, span.Kind));
        var retries = _cluster.KvRequests.Count - 1;
        Assert.InRange(retries, 2, 4);
        string[] names = ["db.system.name", "db.operation.name", "server.address", "tikv.region.id", "tikv.retries"];
        Assert.Equal(["tikv", "raw.get", "n1", 1L, retries], names.Select(span.GetTagItem));
        Assert.Equal(retries, span.Events.Count());
        Assert.DoesNotContain("secret", string.Concat(span.TagObjects));
        Assert.Contains(_log, line =>
            line.StartsWith($"Information Connected to cluster {FakeCluster.Id}", StringComparison.Ordinal)
        );
        Assert.Equal(
            retries,
            _log.Count(line => line.StartsWith("Debug An attempt has failed", StringComparison.Ordinal))
        );
    }

    [Fact]
    public async Task Calls_of_a_transaction_are_children_of_its_span()
    {
        await using var client = await _cluster.ConnectAsync();
        using var request = StartRequest();
        await client.Transactions.RunAsync(async t =>
            await t.PutObjectAsync("n", await t.GetObjectAsync<int>("n") + 1)
        );
        var run = Assert.Single(_spans, span => span.Parent == request);
        Assert.Equal(
            ["txn.get", "txn.commit"],
            _spans.Where(s => s.Parent == run).Select(s => s.GetTagItem("db.operation.name"))
        );
    }

    [Fact]
    public async Task Failed_call_has_its_error_type_in_its_span_and_its_metric()
    {
        var errors = new List<object?>();
        using var meters = new MeterListener();
        meters.InstrumentPublished = (instrument, listener) =>
        {
            if (instrument is { Meter.Name: TikvClient.TelemetryName, Name: "db.client.operation.duration" })
                listener.EnableMeasurementEvents(instrument);
        };
        meters.SetMeasurementEventCallback<double>(
            (_, _, tags, _) =>
            {
                if (Activity.Current?.TraceId == _trace)
                    errors.Add(tags.ToArray().FirstOrDefault(tag => tag.Key == "error.type").Value);
            }
        );
        meters.Start();
        await using var client = await _cluster.ConnectAsync();
        using var request = StartRequest();
        await client.Raw.PutAsync("k", "v");
        await Assert.ThrowsAsync<InvalidRequestException>(() => client.Raw.PutAsync("", "v"));
        Assert.Equal([null, typeof(InvalidRequestException).FullName], errors);
        Assert.Equal(ActivityStatusCode.Error, _spans.Last().Status);
    }

    [Fact]
    public async Task Shared_streams_belong_to_no_request()
    {
        await using var node = await GrpcServer.StartAsync(() => _cluster);
        _cluster.Addresses = [node.Address, "127.0.0.1:1", "127.0.0.1:2"];
        await using var client = new TikvClient(node.Address);
        using var request = StartRequest();
        await client.Raw.PutAsync("k", "v");
        await client.Transactions.RunAsync(transaction => transaction.PutAsync("k", "v"));
        var methods = _spans.Select(span => span.GetTagItem("grpc.method")).ToList();
        Assert.Contains("/pdpb.PD/ScanRegions", methods);
        Assert.DoesNotContain("/tikvpb.Tikv/BatchCommands", methods);
        Assert.DoesNotContain("/pdpb.PD/Tso", methods);
    }

    ILogger ILoggerFactory.CreateLogger(string categoryName) => this;

    void ILoggerFactory.AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    void ILogger.Log<T>(LogLevel level, EventId id, T state, Exception? error, Func<T, Exception?, string> format) =>
        _log.Enqueue($"{level} {format(state, error)}");

    bool ILogger.IsEnabled(LogLevel logLevel) => true;

    IDisposable? ILogger.BeginScope<T>(T state) => null;

    private Activity StartRequest() =>
        new Activity("request").SetParentId(_trace, ActivitySpanId.CreateRandom()).Start();
}
