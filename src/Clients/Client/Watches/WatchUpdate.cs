namespace TiKvActors.Client;

/// <summary>The kind of a <see cref="WatchUpdate"/>.</summary>
public enum UpdateKind
{
    /// <summary>Keys have changed. In an ordered watch, the update is one transaction.</summary>
    Changes,

    /// <summary>
    /// Everything up to the cursor was delivered. It comes about once a second, and in an ordered watch five times as
    /// often. A watch of raw keys has one when it has started, and one after the values that follow a reset.
    /// </summary>
    Progress,

    /// <summary>
    /// The watch has made no progress for some seconds, and keeps trying. See <see cref="WatchUpdate.WaitingFor"/>.
    /// </summary>
    Waiting,
}

/// <summary>What has happened to a key or a range.</summary>
public enum ChangeKind
{
    /// <summary>The key has a new value. Flashbacks and restores appear as puts and deletes, too.</summary>
    Put,

    /// <summary>The key was deleted. A raw key that expires has no such change.</summary>
    Delete,

    /// <summary>All keys of the range were deleted.</summary>
    DeleteRange,

    /// <summary>
    /// Changes of the raw keys in the range may have been missed. Forget these keys; their current values follow as
    /// puts.
    /// </summary>
    Reset,
}

/// <summary>One element of a watch.</summary>
/// <param name="Kind">What the update says.</param>
/// <param name="Changes">Empty unless the kind is <see cref="UpdateKind.Changes"/>.</param>
/// <param name="Cursor">
/// Where to resume once this update is processed. In a watch that is not ordered, it is that of the last progress mark.
/// Null for raw keys, and until the watch has started and has delivered the current values.
/// </param>
public sealed record WatchUpdate(UpdateKind Kind, IReadOnlyList<KeyChange> Changes, WatchCursor? Cursor)
{
    /// <summary>
    /// True for current values, and for a part of a transaction that the next update with changes continues.
    /// </summary>
    public bool IsPartial { get; init; }

    /// <summary>Names the transaction or the failure that blocks the watch; null unless it is waiting.</summary>
    public string? WaitingFor { get; init; }
}

/// <summary>The change of a key or a range.</summary>
/// <param name="Kind">What has happened.</param>
/// <param name="Key">The key, or the first key of the range. An empty bound of a range means no limit.</param>
/// <param name="Value">The value of a put; otherwise empty.</param>
public sealed record KeyChange(ChangeKind Kind, TikvBytes Key, TikvBytes Value)
{
    /// <summary>The exclusive end of the range.</summary>
    public TikvBytes EndKey { get; init; }

    /// <summary>
    /// The value before the change. Null if none, or without <see cref="WatchOptions.PreviousValues"/>.
    /// </summary>
    public TikvBytes? PreviousValue { get; init; }

    /// <summary>When the change was committed. Transactions can share it. 0 for raw keys and current values.</summary>
    public ulong CommitTimestamp { get; init; }

    /// <summary>Identifies the transaction. 0 for raw keys and current values.</summary>
    public ulong StartTimestamp { get; init; }

    /// <summary>When a raw value expires, rounded up to a second; null if it doesn't.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }
}
