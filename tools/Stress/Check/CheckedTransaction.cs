namespace TiKvActors.Stress.Check;

/// <summary>What a transaction found under a key before it wrote the key itself.</summary>
/// <param name="Found">
/// For a register, the value that was written last. For a list, all appended values in their order. Empty if the key
/// was absent.
/// </param>
/// <param name="IsLocked">
/// Whether the transaction locked the key until its end, so that no other one could change it (SELECT FOR UPDATE).
/// </param>
internal sealed record TxnRead(string Key, IReadOnlyList<string> Found, bool IsLocked = false)
{
    /// <summary>The version that was found; null if the key was absent.</summary>
    internal string? Version => Found.Count == 0 ? null : Found[^1];
}

/// <summary>A write of a register, or one value appended to a list.</summary>
/// <param name="Value">Unique among all writes of the key.</param>
internal readonly record struct TxnWrite(string Key, string Value);

/// <param name="Outcome">
/// If unknown, the transaction counts as committed once another one has found what it wrote.
/// </param>
/// <param name="Writes">
/// In the order in which they were made. If a register is written several times, the last write counts.
/// </param>
internal sealed record CheckedTransaction(
    string Name,
    HistoryOutcome Outcome,
    IReadOnlyList<TxnRead> Reads,
    IReadOnlyList<TxnWrite> Writes
)
{
    /// <summary>
    /// A moment before the transaction's snapshot: the transaction must see everything that had ended by then. 0: it
    /// may read the past.
    /// </summary>
    public long Began { get; init; }

    /// <summary>When the commit was acknowledged, by the clock of <see cref="Began"/>.</summary>
    public long Ended { get; init; } = RegisterOperation.Never;
}
