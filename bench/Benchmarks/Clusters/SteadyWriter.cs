using System.Diagnostics;
using TiKvActors.Client;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>Writes one new key after the other, and finds the longest time without a success.</summary>
internal sealed class SteadyWriter(Func<byte[], Task> write)
{
    /// <summary>The number of successes that show a steady state.</summary>
    private const int Margin = 50;

    private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TimeSpan _longestGap;
    private int _failures;

    /// <summary>Completes when the writer is in a steady state.</summary>
    public Task Begun => _begun.Task;

    public List<TikvBytes> Acknowledged { get; } = [];

    /// <summary>Writes until the task has ended, and the writer is in a steady state again.</summary>
    public async Task RunAsync(Task change)
    {
        var gap = new Stopwatch();
        for (var left = Margin; left > 0; )
        {
            byte[] key = [(byte)'k', .. Guid.NewGuid().ToByteArray()];
            try
            {
                await write(key);
            }
            catch (TikvException)
            {
                _failures++;
                continue;
            }

            Acknowledged.Add(key);
            if (Begun.IsCompleted && gap.Elapsed > _longestGap)
                _longestGap = gap.Elapsed;
            gap.Restart();
            if (Acknowledged.Count == Margin)
                _begun.SetResult();
            left -= change.IsCompleted ? 1 : 0;
        }
    }

    public override string ToString() =>
        FormattableString.Invariant($"paused for {_longestGap.TotalSeconds:0.0} s, {_failures} failed");
}
