namespace TiKvActors.Client;

/// <summary>What a call that works through a whole table or index has done so far.</summary>
public sealed record TableReport
{
    private const int MaxViolations = 1000;

    /// <summary>The number of records that this call has checked, rewritten or deleted, without cascades.</summary>
    public long Records { get; init; }

    /// <summary>The number of entries that were missing. A build or a repair has added them.</summary>
    public long MissingEntries { get; init; }

    /// <summary>The number of entries that should not exist. A drop or a repair has deleted them.</summary>
    public long StaleEntries { get; init; }

    /// <summary>The number of duplicates, orphans and overlong values. Only the application can correct them.</summary>
    public long ViolationCount { get; init; }

    /// <summary>The first 1,000 of them.</summary>
    public IReadOnlyList<IndexViolation> Violations { get; init; } = Array.Empty<IndexViolation>();

    internal long Differences => MissingEntries + StaleEntries + ViolationCount;

    /// <summary>Returns the numbers as a line for a log.</summary>
    public override string ToString() =>
        $"{Records} records, {MissingEntries} missing and {StaleEntries} stale entries, {ViolationCount} violations";

    internal TableReport Add(TableReport other) =>
        new()
        {
            Records = Records + other.Records,
            MissingEntries = MissingEntries + other.MissingEntries,
            StaleEntries = StaleEntries + other.StaleEntries,
            ViolationCount = ViolationCount + other.ViolationCount,
            Violations = Violations.Concat(other.Violations).Take(MaxViolations).ToList(),
        };
}

/// <summary>A record that breaks the rule of an index.</summary>
/// <param name="Key">The record's primary key.</param>
/// <param name="Message">Names the rule and the value.</param>
public sealed record IndexViolation(TupleKey Key, string Message);
