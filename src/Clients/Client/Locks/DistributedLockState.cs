using System.Text.Json.Serialization;

namespace TiKvActors.Client.Locks;

internal enum LockMode
{
    Exclusive,

    /// <summary>A reader, or a holder of a semaphore.</summary>
    Shared,

    /// <summary>A reader that may become exclusive. A lock has at most one.</summary>
    Upgradeable,
}

/// <param name="Id">
/// The same in all attempts of an acquisition, so that an attempt recognizes one whose response was lost.
/// </param>
/// <param name="Token">The fencing token: the read timestamp of the transaction that granted the lock.</param>
/// <param name="Expires">The time of PD from which others may take the lock.</param>
internal sealed record LockHolder(Guid Id, string Owner, LockMode Mode, long Token, DateTimeOffset Expires);

/// <summary>
/// The stored state of one lock, and the rules that change it. All times are PD's. A step that changes nothing returns
/// the same object.
/// </summary>
/// <param name="WriterWaitsUntil">Until then no new reader is admitted, so that readers can't starve a writer.</param>
internal sealed record DistributedLockState(LockHolder[] Holders, DateTimeOffset? WriterWaitsUntil = null)
{
    private static readonly TimeSpan _writerPrecedence = TimeSpan.FromSeconds(2);

    public static DistributedLockState Free { get; } = new([]);

    public LockHolder? Find(Guid id) => Array.Find(Holders, holder => holder.Id == id);

    /// <summary>Grants the lock if its other holders allow that, and then removes those that have expired.</summary>
    /// <param name="maxHolders">The size of a semaphore.</param>
    /// <param name="willWait">True if the candidate retries after a refusal.</param>
    public DistributedLockState Acquire(LockHolder candidate, int maxHolders, bool willWait, DateTimeOffset now)
    {
        var others = Array.FindAll(Holders, holder => holder.Id != candidate.Id && holder.Expires > now);
        var hasWriter = others.Any(holder => holder.Mode == LockMode.Exclusive);
        if (candidate.Mode == LockMode.Exclusive)
        {
            if (others.Length == 0)
                return new DistributedLockState([candidate]);
            var isAnnounced = WriterWaitsUntil > now + (_writerPrecedence / 2);
            return willWait && !hasWriter && !isAnnounced
                ? this with
                {
                    WriterWaitsUntil = now + _writerPrecedence,
                }
                : this;
        }

        var isRefused =
            hasWriter
            || others.Length >= maxHolders
            || (WriterWaitsUntil > now && Find(candidate.Id) is null)
            || (candidate.Mode == LockMode.Upgradeable && others.Any(holder => holder.Mode == LockMode.Upgradeable));
        return isRefused ? this : this with { Holders = [.. others, candidate] };
    }

    /// <summary>
    /// Returns when a refused candidate must retry if the record doesn't change. A writer renews its precedence
    /// halfway.
    /// </summary>
    public DateTimeOffset NextExpiry(DateTimeOffset now) =>
        new[] { WriterWaitsUntil, WriterWaitsUntil - (_writerPrecedence / 2) }
            .Concat(Holders.Select(holder => (DateTimeOffset?)holder.Expires))
            .Where(time => time > now)
            .Min()
        ?? now;

    /// <summary>
    /// Extends a lease. That is safe even after it has expired: if it is still here, the lock was not granted since.
    /// </summary>
    public DistributedLockState Renew(Guid id, DateTimeOffset expires) =>
        Find(id) is { } own ? this with { Holders = [.. Release(id).Holders, own with { Expires = expires }] } : this;

    public DistributedLockState Release(Guid id) =>
        Find(id) is null ? this : this with { Holders = Array.FindAll(Holders, other => other.Id != id) };
}

[JsonSourceGenerationOptions(
    UseStringEnumConverter = true,
    RespectRequiredConstructorParameters = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull
)]
[JsonSerializable(typeof(DistributedLockState))]
internal sealed partial class LockJson : JsonSerializerContext;
