using TiKvActors.Protocol.Keys;

namespace TiKvActors.Protocol;

/// <summary>
/// The limits of requests. The client checks them before it sends a request, and the store before it proposes one.
/// Every check returns null if the input is allowed, and otherwise a sentence that names the input and the limit.
/// </summary>
internal static class RequestLimits
{
    /// <summary>The maximum size of a user key.</summary>
    public const int MaxKeyBytes = 8 * 1024;

    /// <summary>The highest limit of a scan without a timestamp.</summary>
    public const int MaxLatestScanRows = 256;

    /// <summary>The maximum size of one replicated command: keys and values together.</summary>
    public const int MaxEntryBytes = 8 * 1024 * 1024;

    /// <summary>
    /// The maximum size of an encoded Raft entry beyond <see cref="MaxEntryBytes"/>, for headers, key encoding and the
    /// framing of the pairs.
    /// </summary>
    public const int MaxEntryOverheadBytes = 64 * 1024;

    /// <summary>
    /// The maximum size of the secondary keys of an async commit. TiDB and client-go use two phases from 4 KiB on.
    /// </summary>
    public const int MaxSecondariesBytes = 64 * 1024;

    /// <summary>The number of keys whose reads a one-phase commit can validate.</summary>
    public const int MaxValidatedReads = 256;

    /// <summary>A hundred years.</summary>
    public const long MaxTtlSeconds = 100L * 365 * 24 * 60 * 60;

    /// <summary>
    /// The longest TTL of a lock. By then its transaction has ended, or the client has lost it. Locks that live longer
    /// would block GC and all readers.
    /// </summary>
    public static TimeSpan MaxLockTtl { get; } = TimeSpan.FromHours(24);

    public static string? CheckKey(ReadOnlySpan<byte> userKey)
    {
        if (userKey.IsEmpty)
            return "the key is empty: a key has 1 to 8192 bytes";
        return CheckLength("key", userKey);
    }

    public static string? CheckEntry(ReadOnlySpan<byte> userKey, long valueBytes)
    {
        var entryBytes = userKey.Length + valueBytes;
        return CheckKey(userKey)
            ?? (
                entryBytes <= MaxEntryBytes
                    ? null
                    : $"entry too large: key {KeyText.Brief(userKey)} and its value have {entryBytes} bytes, "
                        + $"the limit is {MaxEntryBytes}"
            );
    }

    /// <summary>
    /// Checks the bounds of the range [start, end). An empty bound means no bound. An empty range (start = end) is
    /// allowed.
    /// </summary>
    public static string? CheckRange(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        var tooLong = CheckLength("start", start) ?? CheckLength("end", end);
        if (tooLong is not null)
            return tooLong;
        return end.IsEmpty || start.SequenceCompareTo(end) <= 0
            ? null
            : $"inverted range: start {KeyText.Brief(start)} is greater than end {KeyText.Brief(end)}";
    }

    /// <param name="seconds">Null if the key never expires.</param>
    public static string? CheckTtl(long? seconds) =>
        seconds switch
        {
            null => null,
            <= 0 => $"TTL of {seconds} s is too short: the minimum is 1 s (without a TTL the key never expires)",
            > MaxTtlSeconds => $"TTL of {seconds} s is too long: the limit is {MaxTtlSeconds} s (100 years)",
            _ => null,
        };

    /// <summary>Returns the error for a request whose keys, ranges or other elements need too much memory.</summary>
    public static string TooManyElements(long limitBytes) =>
        $"request too large: its elements need more than the limit of {limitBytes} bytes of memory: "
        + "send fewer at a time";

    private static string? CheckLength(string what, ReadOnlySpan<byte> key) =>
        key.Length <= MaxKeyBytes
            ? null
            : $"max key size exceeded: {what} {KeyText.Brief(key)} has {key.Length} bytes, the limit is {MaxKeyBytes}";
}
