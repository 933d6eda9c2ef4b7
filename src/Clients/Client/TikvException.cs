namespace TiKvActors.Client;

/// <summary>
/// The base class of the client's errors. Each message says which call failed, and what to do about it.
/// </summary>
public abstract class TikvException(string message, Exception? inner = null) : Exception(message, inner)
{
    /// <summary>
    /// True if the same call may succeed later, and is safe to retry: the cluster was unavailable or busy, or
    /// transactions were in conflict. False for an <see cref="UndeterminedException"/>, because a retry could write
    /// twice.
    /// </summary>
    public bool IsTransient => this is ConnectionFailedException or DeadlineExceededException or TxnRetryableException;
}

/// <summary>The arguments are invalid; nothing was sent. The message names the argument and its limit.</summary>
public sealed class InvalidRequestException(string message) : TikvException(message);

/// <summary>The serializer could not convert a stored value to an object. Its error is the inner exception.</summary>
public sealed class UnreadableValueException(string message, byte[] key, Exception? inner = null)
    : TikvException(message, inner)
{
    /// <summary>The key that has the value.</summary>
    public byte[] Key { get; } = key;
}

/// <summary>No endpoint answered.</summary>
public sealed class ConnectionFailedException(string message, Exception? inner = null) : TikvException(message, inner);

/// <summary>The cluster answered with an error that a retry would not change.</summary>
public class ServerErrorException(string message) : TikvException(message)
{
    /// <summary>The import or flashback that has fenced the region; null for other errors.</summary>
    internal ulong? ClosedBy { get; init; }

    /// <summary>The cluster's own words, without the name of the call; null if the message has more.</summary>
    internal string? Reason { get; init; }
}

/// <summary>The user that the client's certificate names lacks a grant. The message says which one.</summary>
public sealed class PermissionDeniedException(string message) : ServerErrorException(message);

/// <summary>
/// The call did not finish within its timeout and had no effect, for example because a region had no leader. If a write
/// may have had an effect, the client throws an <see cref="UndeterminedException"/> instead.
/// </summary>
public class DeadlineExceededException(string message, Exception? inner = null) : TikvException(message, inner);

/// <summary>A store refused more work until the call timed out. Send fewer requests, or wait longer.</summary>
public sealed class ServerIsBusyException(string message, Exception? inner = null)
    : DeadlineExceededException(message, inner);

/// <summary>
/// Another transaction held a lock for longer than the caller wanted to wait. Wait longer, or determine why that
/// transaction takes so long.
/// </summary>
public sealed class LockTimeoutException(string message, Exception? inner = null)
    : DeadlineExceededException(message, inner);

/// <summary>
/// The leader of a region had no disk space for more data until the call timed out. Reads and deletions still work
/// there. Writes work again as soon as there is space.
/// </summary>
public sealed class DiskFullException(string message, Exception? inner = null)
    : DeadlineExceededException(message, inner);

/// <summary>
/// The outcome of a write is unknown: it may have happened, may still happen, or may never happen. Read the key before
/// deciding what to do. A write that is cancelled after it was sent throws this, too. A commit throws a
/// <see cref="CommitUndeterminedException"/>.
/// </summary>
public class UndeterminedException(string message, Exception? inner = null) : TikvException(message, inner);

/// <summary>
/// A watch can't deliver all changes after its cursor: GC or a range deletion has removed some, the cursor is from
/// another cluster, or the cluster was reverted to an older state. Discard what the watch has delivered, and start over
/// with <see cref="WatchOptions.CurrentValues"/>.
/// </summary>
public sealed class HistoryLostException(string message) : TikvException(message)
{
    internal string Reason { get; private init; } = "";

    internal static HistoryLostException After(ulong timestamp, string reason) =>
        new(
            $"some of the changes after timestamp {timestamp} are no longer available: {reason}. "
                + "Start again with the current values (tkv watch: with --current, and without --from)"
        )
        {
            Reason = reason,
        };
}
