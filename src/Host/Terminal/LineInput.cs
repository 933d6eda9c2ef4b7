namespace TiKvActors.Host.Terminal;

/// <summary>Reads lines that a user types.</summary>
internal static class LineInput
{
    /// <summary>
    /// Reads the next line. A read from a terminal ends only with a line: if it is cancelled, it is left running on a
    /// thread of the pool.
    /// </summary>
    /// <returns>Null at the end of the input.</returns>
    /// <exception cref="OperationCanceledException"/>
    public static Task<string?> NextLineAsync(this TextReader input, CancellationToken cancellation) =>
        Task.Run(input.ReadLine, cancellation).WaitAsync(cancellation);
}
