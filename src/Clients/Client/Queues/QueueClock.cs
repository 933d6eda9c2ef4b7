using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>
/// The time of a queue, which is that of PD's timestamps. It never goes back, so it may be ahead of the wall clock.
/// A <see cref="TikvClientOptions.TestClock"/> replaces it for due times, but never for leases: a test that advances
/// its clock must not take jobs away from their workers.
/// </summary>
internal static class QueueClock
{
    private static readonly TimeSpan _maxDelay = TimeSpan.FromDays(365_000);

    /// <summary>Returns a delay that can be added to any time of a queue.</summary>
    public static TimeSpan Clamp(TimeSpan delay) => Durations.Min(Durations.Max(delay, TimeSpan.Zero), _maxDelay);

    /// <summary>Returns the present for due times.</summary>
    /// <param name="timestamp">A timestamp of the present.</param>
    public static DateTimeOffset Now(ITransactionalReader reader, ulong timestamp) =>
        ReaderHandle.Open(reader).Context.Options.TestClock?.GetUtcNow() ?? TimestampLayout.TimeOf(timestamp);

    /// <summary>Returns a place in a sequence, after those of all jobs that were enqueued before.</summary>
    public static async Task<ulong> NextOrderAsync(ITransaction transaction, CancellationToken cancellation)
    {
        var context = ReaderHandle.Open(transaction).Context;
        var call = await context.StartReadAsync("ordering a job", cancellation).ConfigureAwait(false);
        return await context.TimestampAsync(call).ConfigureAwait(false);
    }

    /// <summary>Returns a job's due time. A time in the past becomes now, so the job overtakes no other.</summary>
    /// <exception cref="InvalidRequestException">The options have two times.</exception>
    public static async Task<DateTimeOffset> DueAsync(
        ITransaction transaction,
        JobOptions? options,
        CancellationToken cancellation
    )
    {
        if (options is { Delay: not null, At: not null })
            throw new InvalidRequestException("a job has either a Delay or an At, not both");
        var context = ReaderHandle.Open(transaction).Context;
        var call = await context.StartReadAsync("scheduling a job", cancellation).ConfigureAwait(false);
        var delay = options?.Delay ?? TimeSpan.Zero;
        if (context.Options.TestClock?.GetUtcNow() is { } testTime)
            return testTime + Clamp(options?.At - testTime ?? delay);
        if (options?.At is { } at)
            delay = at - (await context.GetClockAsync(call).ConfigureAwait(false)).Time;
        // The estimate needs no request. It can be late, so a delayed job would start early.
        if (delay <= TimeSpan.Zero)
            return TimestampLayout.TimeOf(await context.ApproximateNowAsync(call).ConfigureAwait(false));
        var now = await context.TimestampAsync(call).ConfigureAwait(false);
        return TimestampLayout.TimeOf(now) + Clamp(delay);
    }
}
