namespace TiKvActors.Stress.Check;

/// <summary>What an operation does to a register.</summary>
internal enum RegisterAction
{
    /// <summary>Found the value <see cref="RegisterOperation.Found"/>.</summary>
    Read,

    /// <summary>Set the value to <see cref="RegisterOperation.Value"/>, whatever it was before.</summary>
    Write,

    /// <summary>
    /// Found <see cref="RegisterOperation.Found"/> and set the value to <see cref="RegisterOperation.Value"/>, in one
    /// atomic step.
    /// </summary>
    Swap,
}

/// <summary>
/// One read or write of one register (a key). Null represents an absent key. All times are of one clock, in any unit.
/// The operation takes effect at one moment from <see cref="Invoked"/> to <see cref="Completed"/>, both included.
/// </summary>
internal sealed record RegisterOperation
{
    /// <summary>The completion time of an operation that never completes.</summary>
    public const long Never = long.MaxValue;

    /// <summary>Identifies the operation in reports.</summary>
    public string Name { get; init; } = "";

    public required RegisterAction Action { get; init; }

    public required long Invoked { get; init; }

    public long Completed { get; init; } = Never;

    /// <summary>
    /// Whether the operation has certainly taken place. If false, it may have or not. Always true for a read.
    /// </summary>
    public bool IsCertain { get; init; } = true;

    public string? Found { get; init; }

    public string? Value { get; init; }

    public static RegisterOperation Read(string? found, long invoked, long completed, string name = "") =>
        new()
        {
            Action = RegisterAction.Read,
            Found = found,
            Invoked = invoked,
            Completed = completed,
            Name = name,
        };

    public static RegisterOperation Write(
        string? value,
        long invoked,
        long completed,
        string name = "",
        bool isCertain = true
    ) =>
        new()
        {
            Action = RegisterAction.Write,
            Value = value,
            Invoked = invoked,
            Completed = completed,
            Name = name,
            IsCertain = isCertain,
        };

    public static RegisterOperation Swap(
        string? found,
        string? value,
        long invoked,
        long completed,
        string name = "",
        bool isCertain = true
    ) =>
        new()
        {
            Action = RegisterAction.Swap,
            Found = found,
            Value = value,
            Invoked = invoked,
            Completed = completed,
            Name = name,
            IsCertain = isCertain,
        };
}
