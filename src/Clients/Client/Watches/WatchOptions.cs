using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>
/// The options of <see cref="ITikvClient.WatchAsync"/>. By default, it delivers each new change of a transactional key
/// immediately.
/// </summary>
public sealed record WatchOptions
{
    /// <summary>
    /// Watches raw keys. They have no versions, so there are no cursors, no previous values and no order across keys.
    /// After a gap comes a <see cref="ChangeKind.Reset"/>.
    /// </summary>
    public bool Raw { get; init; }

    /// <summary>
    /// Delivers whole transactions in the order of their commits, a few hundred milliseconds after them. Otherwise
    /// changes come immediately, and only those of the same key are in order.
    /// </summary>
    public bool Ordered { get; init; }

    /// <summary>The watch delivers the changes after this cursor. Null: those after its first progress mark.</summary>
    public WatchCursor? From { get; init; }

    /// <summary>
    /// Delivers the values that the keys have where the watch begins, as puts before the first progress mark.
    /// </summary>
    public bool CurrentValues { get; init; }

    /// <summary>Sets <see cref="KeyChange.PreviousValue"/>.</summary>
    public bool PreviousValues { get; init; }

    /// <summary>Leaves all values empty.</summary>
    public bool KeysOnly { get; init; }

    /// <summary>
    /// The memory for the changes that are ahead of the last progress mark; at least 1024. An ordered watch reads a
    /// larger backlog in several passes, and delivers a larger transaction in parts. Other watches may repeat such
    /// changes after a failure.
    /// </summary>
    public long MaxBufferBytes { get; init; } = 64 << 20;

    /// <exception cref="InvalidRequestException">The range is empty, or the options contradict each other.</exception>
    internal void Check(KeyRange range)
    {
        // The end of a single key's range is one byte longer than the key.
        var end =
            range.End.Length > RequestLimits.MaxKeyBytes && range.End.Span[^1] == 0
                ? range.End.Span[..^1]
                : range.End.Span;
        var error = RequestLimits.CheckRange(range.Start.Span, end)
            ?? this switch
            {
                _ when range.End.Span is [0] || (!range.End.IsEmpty && range.Start == range.End) =>
                    $"the range from {KeyText.Brief(range.Start.Span)} up to {KeyText.Brief(range.End.Span)} has no "
                        + "keys",
                { Raw: true } and ({ Ordered: true } or { PreviousValues: true } or { From: not null }) =>
                    "raw keys have no versions: a watch of them can't be ordered, begin in the past, "
                        + "or have previous values",
                { MaxBufferBytes: < 1024 } => "MaxBufferBytes must be at least 1024",
                _ => null,
            };
        if (error is not null)
            throw new InvalidRequestException(error);
    }
}
