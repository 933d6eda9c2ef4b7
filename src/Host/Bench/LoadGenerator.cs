using System.Diagnostics;
using System.Globalization;
using System.Text;

namespace TiKvActors.Host.Bench;

/// <summary>
/// Runs many clients. In a closed loop, every client sends its next operation when the previous one is answered. In an
/// open loop (<see cref="LoadOptions.Rate"/>), operations are due at fixed times, and their latency includes the wait
/// for a free client. So a stall counts for all operations that it has delayed. Operations that began during the
/// warm-up are not counted.
/// </summary>
internal sealed class LoadGenerator
{
    /// <summary>One operation on a key; the buffer holds the value to write.</summary>
    public delegate Task Operation(byte[] key, byte[] value, CancellationToken cancellation);

    /// <summary>One kind of operation in a mixed workload. The percentages of all kinds add up to 100.</summary>
    public sealed record Kind(string Name, int Percent, Operation Run);

    /// <summary>The exclusive end of the range in which workloads keep their keys.</summary>
    public static readonly byte[] EndKey = "benci"u8.ToArray();

    public static readonly byte[] FirstKey = "bench"u8.ToArray();

    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly LoadOptions _options;
    private readonly WorkloadResult _result;

    /// <summary>Each kind as often as its percentage says.</summary>
    private readonly Kind[] _kinds;
    private long _scheduled;

    private LoadGenerator(LoadOptions options, IReadOnlyList<Kind> mix)
    {
        _options = options;
        _result = new WorkloadResult(options, mix.Count > 1 ? mix.Select(k => k.Name) : []);
        _kinds = [.. mix.SelectMany(k => Enumerable.Repeat(k, k.Percent))];
    }

    private TimeSpan End => _options.Warmup + _options.Duration;

    public static byte[] Key(int number) =>
        Encoding.ASCII.GetBytes("bench" + number.ToString("D10", CultureInfo.InvariantCulture));

    public static Kind[] Only(Operation operation) => [new("", 100, operation)];

    /// <param name="progress">Called twice a second with the number of successful operations.</param>
    public static Task<WorkloadResult> RunAsync(
        LoadOptions options,
        IReadOnlyList<Kind> mix,
        Action<long>? progress,
        CancellationToken cancellation
    ) => new LoadGenerator(options, mix).RunAsync(progress, cancellation);

    private async Task<WorkloadResult> RunAsync(Action<long>? progress, CancellationToken cancellation)
    {
        var before = GeneratorResourceUsage.Read();
        var running = Task.WhenAll(
            Enumerable
                .Range(0, _options.Clients)
                .Select(_ => Task.Run(() => RunClientAsync(cancellation), cancellation))
        );
        while (!running.IsCompleted)
        {
            await Task.WhenAny(running, Task.Delay(TimeSpan.FromMilliseconds(500), CancellationToken.None));
            progress?.Invoke(_result.Done);
        }

        await running;
        // An open loop may be done before its time is over.
        _result.Measured = _watch.Elapsed > End ? _watch.Elapsed - _options.Warmup : _options.Duration;
        _result.Generator = GeneratorResourceUsage.Read().Since(before);
        if (_options.Rate is { } rate)
            _result.Unsent = Math.Max(0, (long)(rate * End.TotalSeconds) - _scheduled);
        return _result;
    }

    private async Task RunClientAsync(CancellationToken cancellation)
    {
        var value = new byte[_options.ValueBytes];
        while (await WaitForTurnAsync(cancellation) is { } lateness)
        {
            Random.Shared.NextBytes(value);
            var kind = _kinds[Random.Shared.Next(_kinds.Length)];
            var begin = _watch.Elapsed;
            try
            {
                await kind.Run(Key(_options.NextKey(Random.Shared)), value, cancellation);
                _result.AddDone();
                if (begin >= _options.Warmup)
                    _result.Record(kind.Name, _watch.Elapsed - begin + lateness);
            }
            catch (Exception e) when (e is Client.TikvException or TimeoutException)
            {
                _result.AddError(e.GetType().Name);
            }
        }
    }

    /// <returns>How long the next operation has waited for a free client; null if the workload is over.</returns>
    private async ValueTask<TimeSpan?> WaitForTurnAsync(CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        var now = _watch.Elapsed;
        if (now >= End)
            return null;
        var due = _options.Rate is { } rate
            ? TimeSpan.FromSeconds((Interlocked.Increment(ref _scheduled) - 1.0) / rate)
            : now;
        if (due <= now)
            return now - due;
        if (due >= End)
            return null;
        // The timer's own lateness is not the cluster's latency.
        await Task.Delay(due - now, cancellation);
        return TimeSpan.Zero;
    }
}
