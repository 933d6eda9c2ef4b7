namespace TiKvActors.WebConsole.Actions;

/// <summary>A change of the cluster that a user has asked for, and that has been checked but not made.</summary>
/// <param name="Title">
/// Indicates what the change is, as a command: "Drain store 2". It is logged, so it has no keys or values.
/// </param>
/// <param name="Effects">What will happen, in sentences.</param>
/// <param name="ApplyAsync">Makes the change, and returns a sentence about the outcome.</param>
public sealed record ConsoleAction(string Title, IReadOnlyList<string> Effects, Func<Task<string>> ApplyAsync)
{
    /// <summary>Why the change may make the cluster unavailable now, or lose data. Each must be confirmed.</summary>
    public IReadOnlyList<string> Warnings { get; init; } = [];

    /// <summary>
    /// Asks PD whether it would accept the change, and throws if not. Returns further warnings. Null if PD isn't asked.
    /// </summary>
    public Func<Task<IEnumerable<string>>>? CheckAsync { get; init; }

    /// <summary>Parameters for the confirmation, which limit the change to what the dialog has described.</summary>
    public IReadOnlyList<(string Name, object? Value)> Scope { get; init; } = [];

    /// <summary>Whether the change can't be undone.</summary>
    public bool IsDestructive { get; init; }
}
