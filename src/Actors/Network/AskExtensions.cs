using Akka.Actor;

namespace TiKvActors.Actors.Network;

internal static class AskExtensions
{
    /// <returns>Null if there is no response in time, or the connection is lost.</returns>
    public static async Task<T?> TryAskAsync<T>(
        this ICanTell actor,
        object request,
        TimeSpan timeout,
        CancellationToken loss = default
    )
        where T : class
    {
        try
        {
            return await actor.Ask<T>(request, timeout, loss).ConfigureAwait(false);
        }
        catch (Exception e) when (e is AskTimeoutException or OperationCanceledException)
        {
            return null;
        }
    }
}
