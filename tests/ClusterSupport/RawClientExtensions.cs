using TiKvActors.Client;

namespace TiKvActors.ClusterSupport;

internal static class RawClientExtensions
{
    /// <summary>
    /// Writes a key although a fault may lose the response. Only a key's sole writer can safely repeat a put.
    /// </summary>
    public static Task PutUntilAcknowledgedAsync(this IRawClient client, TikvBytes key, TikvBytes value) =>
        Eventually.TrueAsync(
            async () =>
            {
                try
                {
                    await client.PutAsync(key, value);
                    return true;
                }
                catch (UndeterminedException)
                {
                    return false;
                }
            },
            $"a put of {key} is acknowledged"
        );
}
