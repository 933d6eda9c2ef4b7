namespace TiKvActors.Hosting.Grpc.Services;

/// <summary>Runs the two directions of a stream at the same time.</summary>
internal static class Duplex
{
    /// <summary>
    /// Completes when both directions have ended. If one fails, the other is cancelled, and the first failure is
    /// thrown.
    /// </summary>
    public static async Task RunAsync(
        CancellationToken cancellation,
        Func<CancellationToken, Task> reading,
        Func<CancellationToken, Task> writing
    )
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        await Task.WhenAll(CancelOtherAsync(reading, either), CancelOtherAsync(writing, either));
    }

    private static async Task CancelOtherAsync(Func<CancellationToken, Task> part, CancellationTokenSource other)
    {
        try
        {
            await part(other.Token);
        }
        catch
        {
            await other.CancelAsync();
            throw;
        }
    }
}
