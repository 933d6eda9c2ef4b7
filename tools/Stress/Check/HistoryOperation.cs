namespace TiKvActors.Stress.Check;

/// <summary>The kind of an operation in a history.</summary>
internal enum HistoryKind
{
    Get,
    Put,
    Delete,
    CompareAndSwap,
    BatchPut,
    BatchGet,
    Scan,

    /// <summary>A whole transaction. The recorded call is its commit, or its read if it writes nothing.</summary>
    Transaction,
}

/// <summary>What the client knows about the effect of an operation.</summary>
internal enum HistoryOutcome
{
    Ok,

    /// <summary>The call certainly had no effect.</summary>
    Failed,

    /// <summary>The call may have had an effect, may still have it later, or never.</summary>
    Unknown,
}

/// <summary>
/// One call of a client, as tools/Stress/README.md describes it. Keys and values are text, escaped as on the command
/// line; null represents an absent value.
/// </summary>
internal sealed record HistoryOperation
{
    /// <summary>
    /// The name of the client process. Together with <see cref="Number"/> it identifies the operation.
    /// </summary>
    public required string Process { get; init; }

    public required long Number { get; init; }

    public int Client { get; init; }

    public required HistoryKind Kind { get; init; }

    /// <summary>Nanoseconds of the machine's monotonic clock.</summary>
    public required long Invoked { get; init; }

    /// <summary><see cref="RegisterOperation.Never"/> if the process ended before the call did.</summary>
    public long Completed { get; init; } = RegisterOperation.Never;

    public HistoryOutcome Outcome { get; init; } = HistoryOutcome.Unknown;

    public string? Error { get; init; }

    /// <summary>The keys that were asked for; for a scan, those that it found.</summary>
    public IReadOnlyList<string> Keys { get; init; } = [];

    /// <summary>
    /// One value for each key: written or found. For a transaction that writes, the values found before. Empty for
    /// reads without a result.
    /// </summary>
    public IReadOnlyList<string?> Values { get; init; } = [];

    /// <summary>The expected value of a compare-and-swap.</summary>
    public string? Expected { get; init; }

    public bool Swapped { get; init; }

    /// <summary>The value before a compare-and-swap.</summary>
    public string? Previous { get; init; }

    /// <summary>The start of a scan over [Start, End). A reverse scan begins at the end.</summary>
    public string Start { get; init; } = "";

    public string End { get; init; } = "";

    public int Limit { get; init; }

    public bool Reverse { get; init; }

    /// <summary>The values that a transaction wrote, one for each key; null if it only read the key.</summary>
    public IReadOnlyList<string?> Written { get; init; } = [];

    /// <summary>
    /// Whether a transaction locked its keys, so that no other one could change them between its reads and its commit.
    /// </summary>
    public bool IsLocked { get; init; }

    /// <summary>Whether a transaction must be serializable. Such transactions have keys of their own.</summary>
    public bool IsSerializable { get; init; }

    /// <summary>
    /// A moment before the transaction's snapshot, by the clock of <see cref="Invoked"/>; 0 if it reads the past.
    /// </summary>
    public long Began { get; init; }

    public string Name => $"process {Process}, client {Client}, operation {Number}";

    public bool IsWrite =>
        Kind is HistoryKind.Put or HistoryKind.Delete or HistoryKind.CompareAndSwap or HistoryKind.BatchPut
        || Written.Any(v => v is not null);
}
