using Grpc.Core;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>How long a caller waits for its response.</summary>
/// <param name="Left">The time left, never negative. Null if the caller has set no deadline.</param>
internal readonly record struct CallDeadline(TimeSpan? Left, CancellationToken Cancellation)
{
    public static CallDeadline Of(ServerCallContext call) =>
        new(
            call.Deadline == DateTime.MaxValue
                ? null
                : TimeSpan.FromTicks(Math.Max(0, (call.Deadline - DateTime.UtcNow).Ticks)),
            call.CancellationToken
        );

    public CallDeadline AtMost(TimeSpan limit) => Left < limit ? this : this with { Left = limit };
}
