using System.Collections.Immutable;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Delays a client's commits into the ranges that its starving retries read, because no lock covers a range. The
/// delay is limited, so it cannot deadlock. Thread-safe.
/// </summary>
internal sealed class ReservedRanges(IContinuationQueue callers, TimeProvider time)
{
    /// <summary>How long a reservation lasts at most.</summary>
    public static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(1);

    private ImmutableList<Reservation> _reservations = [];

    public Reservation Reserve(ReadRange range)
    {
        var reservation = new Reservation(range, time.GetTimestamp(), new TaskCompletionSource());
        ImmutableInterlocked.Update(ref _reservations, all => all.Add(reservation));
        return reservation;
    }

    public void Release(Reservation reservation)
    {
        ImmutableInterlocked.Update(ref _reservations, all => all.Remove(reservation));
        callers.AddCaller(reservation.Released.SetResult);
    }

    /// <summary>Waits for the present reservations of a commit's keys. A cancellation only ends the wait.</summary>
    public async ValueTask WaitAsync(WriteBuffer writes, CancellationToken cancellation)
    {
        foreach (var (range, since, released) in Volatile.Read(ref _reservations))
        {
            if (writes.KeysIn(range).Any())
                await released
                    .Task.WaitAsync(Durations.Remaining(MaxTime, time.GetElapsedTime(since)), time, cancellation)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    public sealed record Reservation(ReadRange Range, long Since, TaskCompletionSource Released);
}
