namespace TiKvActors.Stress.Check;

/// <summary>
/// The ways in which transactions can affect each other, named after Adya, Berenson and others. Snapshot isolation
/// allows only the last one.
/// </summary>
internal enum Anomaly
{
    /// <summary>A transaction found a value that was never written, or found one twice.</summary>
    UnwrittenValue,

    /// <summary>G1a: a transaction found a value whose writer was rolled back.</summary>
    AbortedRead,

    /// <summary>
    /// G1b: a transaction found a value that its writer replaced itself, or only part of what the writer appended.
    /// </summary>
    IntermediateRead,

    /// <summary>Two transactions replaced the same version.</summary>
    LostUpdate,

    /// <summary>
    /// A snapshot lacks something that was committed before it was taken: timestamps are not monotonic, or a write was
    /// lost.
    /// </summary>
    StaleRead,

    /// <summary>G0: writes of two transactions follow each other in both orders.</summary>
    DirtyWrite,

    /// <summary>G1c: transactions depend on each other's writes.</summary>
    CircularInformationFlow,

    /// <summary>G-single: a transaction saw an effect of another one, but also the state before it.</summary>
    ReadSkew,

    /// <summary>Two transactions see two others in opposite orders.</summary>
    LongFork,

    /// <summary>Write skew, although the reader had locked what the other transaction changed.</summary>
    LockedWriteSkew,

    /// <summary>
    /// G2: two transactions each read what the other one changes. If they had run sequentially, the second would have
    /// seen the change.
    /// </summary>
    WriteSkew,
}

/// <param name="Explanation">The transactions that show the anomaly.</param>
internal sealed record IsolationFinding(Anomaly Anomaly, string Explanation)
{
    public bool IsAllowed => Anomaly == Anomaly.WriteSkew;

    public override string ToString() => $"{Anomaly}: {Explanation}";
}
