using System.Diagnostics;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Backup;

/// <summary>Counts and reports the progress of one step, and limits its rate. Thread-safe.</summary>
/// <param name="bytesPerSecond">0 for no limit.</param>
internal sealed class TransferMeter(
    IProgress<TransferProgress>? progress,
    string step,
    long totalBytes,
    long bytesPerSecond = 0
) : ITransferMeter
{
    private const int MaxBatchBytes = 1 << 20;

    private readonly Lock _gate = new();
    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly TokenBucket _bucket = new(TimeSpan.FromMilliseconds(1));
    private long _keys;
    private long _bytes;

    public int BatchBytes { get; } =
        bytesPerSecond == 0 ? MaxBatchBytes : (int)Math.Clamp(bytesPerSecond / 64, 1 << 10, MaxBatchBytes);

    public void Add(long keys, long bytes)
    {
        lock (_gate)
            progress?.Report(new TransferProgress(step, _keys += keys, _bytes += bytes, totalBytes));
    }

    /// <summary>Does nothing, because the job runs in this process.</summary>
    public Task KeepAliveAsync(CancellationToken cancellation) => Task.CompletedTask;

    public Task AddAndThrottleAsync(long keys, long bytes, CancellationToken cancellation)
    {
        Add(keys, bytes);
        return ThrottleAsync(bytes, cancellation);
    }

    /// <summary>Waits for the rate limit. Unused time doesn't accumulate.</summary>
    public Task ThrottleAsync(long bytes, CancellationToken cancellation)
    {
        if (bytesPerSecond == 0)
            return Task.CompletedTask;
        // A batch waits only for the bytes before it.
        var earlierBytes = _bucket.Take(bytesPerSecond / 1000.0, _watch.Elapsed, bytes) - bytes;
        return Task.Delay(TimeSpan.FromSeconds(Math.Max(0, earlierBytes) / bytesPerSecond), cancellation);
    }
}
