using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace TiKvActors.Actors.Diagnostics;

/// <summary>One value of a metric, with the labels that distinguish it from the node's other values.</summary>
internal readonly record struct MetricSample(double Value, params (string Name, string Value)[] Labels);

/// <summary>
/// Publishes metrics of one node in the meter <c>TiKvActors</c>, until it is disposed. Values are read only when they
/// are exported, on the exporter's thread. Each gets the label <c>node</c>. Thread-safe.
/// </summary>
/// <param name="address">host:port of the node's actor protocol.</param>
internal sealed class NodeInstruments(string address) : IDisposable
{
    private sealed class Readers : ConcurrentDictionary<NodeInstruments, Func<IEnumerable<MetricSample>>>;

    /// <summary>
    /// The nodes of a process share one meter and its instruments. OpenTelemetry joins instruments of the same name,
    /// and would end the metrics of all nodes when one of them disposed its own meter.
    /// </summary>
    private static readonly Meter _meter = new("TiKvActors");

    private static readonly Dictionary<string, Readers> _instruments = [];
    private static readonly Lock _gate = new();

    private readonly KeyValuePair<string, object?> _node = new("node", address);

    public void Gauge(string name, string description, Func<double> read) =>
        Gauge(name, description, () => [new MetricSample(read())]);

    public void Gauge(string name, string description, Func<IEnumerable<MetricSample>> read) =>
        Add(name, description, read, isCounter: false);

    /// <summary>
    /// Publishes a value that only grows, apart from restarts. Prometheus' exporter appends <c>_total</c> to its name.
    /// </summary>
    public void Counter(string name, string description, Func<double> read) =>
        Counter(name, description, () => [new MetricSample(read())]);

    /// <inheritdoc cref="Counter(string,string,Func{double})"/>
    public void Counter(string name, string description, Func<IEnumerable<MetricSample>> read) =>
        Add(name, description, read, isCounter: true);

    /// <summary>
    /// Publishes a counter whose name in TiKV or PD doesn't end in <c>_total</c>. Only a gauge keeps such a name.
    /// </summary>
    public void CounterWithoutSuffix(string name, string description, Func<IEnumerable<MetricSample>> read) =>
        Gauge(name, $"{description}. Use it as a counter", read);

    public void Dispose()
    {
        lock (_gate)
        {
            foreach (var readers in _instruments.Values)
                readers.TryRemove(this, out _);
        }
    }

    private void Add(string name, string description, Func<IEnumerable<MetricSample>> read, bool isCounter)
    {
        lock (_gate)
        {
            if (!_instruments.TryGetValue(name, out var readers))
            {
                _instruments.Add(name, readers = new Readers());
                if (isCounter)
                    _meter.CreateObservableCounter(name, () => Measure(readers), unit: null, description);
                else
                    _meter.CreateObservableGauge(name, () => Measure(readers), unit: null, description);
            }

            readers[this] = read;
        }
    }

    private static IEnumerable<Measurement<double>> Measure(Readers readers) =>
        from reader in readers
        from sample in reader.Value()
        let labels = sample.Labels.Select(label => new KeyValuePair<string, object?>(label.Name, label.Value))
        select new Measurement<double>(sample.Value, labels.Append(reader.Key._node));
}
