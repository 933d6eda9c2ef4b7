using System.Diagnostics;
using static System.FormattableString;

namespace TiKvActors.Stress.Resources;

/// <summary>Measures the resources that a cluster uses, every few seconds.</summary>
/// <param name="measure">Returns the same resources at each call.</param>
internal sealed class ResourceSampler(
    Func<CancellationToken, Task<OrderedDictionary<Resource, double>>> measure,
    Action<string> messages
)
{
    private const int SamplesPerMessage = 6;

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(10);

    private readonly List<ResourceSample> _samples = [];

    public IReadOnlyList<ResourceSample> Samples => _samples;

    /// <param name="duration">How long the measured processes will live.</param>
    public async Task RunAsync(TimeSpan duration, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        using var timer = new PeriodicTimer(_interval);
        while (await timer.WaitForNextTickAsync(cancellation) && watch.Elapsed < duration - _interval)
        {
            var sample = new ResourceSample(watch.Elapsed, await measure(cancellation));
            _samples.Add(sample);
            if (_samples.Count % SamplesPerMessage != 0)
                continue;
            var figures = sample.Values.Select(value => Invariant($"{value.Key.Name} {value.Value:0}"));
            messages(Invariant($"minute {sample.At.TotalMinutes:0}: {string.Join(", ", figures)}"));
        }
    }
}
