using System.Diagnostics;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Runs a job at intervals during a campaign, at least four times. It resumes a failed run as long as faults may be the
/// cause.
/// </summary>
/// <param name="kind">The runs are named after it: <c>KIND-1</c>, <c>KIND-2</c> and so on.</param>
/// <param name="duration">The time of the faults.</param>
internal sealed class RepeatedJob(string kind, TimeSpan duration, TimeSpan longestInterval, Action<string> messages)
{
    private static readonly TimeSpan _retryInterval = TimeSpan.FromSeconds(5);

    private readonly List<(string Name, long Began)> _completed = [];

    /// <summary>The complete runs, with the moment of <see cref="HistoryWriter.Now"/> at which each began.</summary>
    public IReadOnlyList<(string Name, long Began)> Completed => _completed;

    /// <param name="attempt">Begins or resumes the run with a name.</param>
    public async Task RunAsync(Func<string, Task> attempt, CancellationToken cancellation)
    {
        var interval = duration / 4 < longestInterval ? duration / 4 : longestInterval;
        var watch = Stopwatch.StartNew();
        for (var due = interval / 2; due < duration; due += interval)
        {
            await Task.Delay(due > watch.Elapsed ? due - watch.Elapsed : TimeSpan.Zero, cancellation);
            var name = FormattableString.Invariant($"{kind}-{_completed.Count + 1}");
            var began = HistoryWriter.Now;
            while (!await TryAsync(name, hasFaults: watch.Elapsed < duration))
                await Task.Delay(_retryInterval, cancellation);
            messages($"{name} complete");
            _completed.Add((name, began));
        }

        async Task<bool> TryAsync(string name, bool hasFaults)
        {
            try
            {
                await attempt(name);
                return true;
            }
            catch (TikvException e) when (hasFaults)
            {
                messages($"{name} interrupted: {e.Message}");
                return false;
            }
        }
    }
}
