namespace TiKvActors.Conformance;

/// <summary>
/// Starts playgrounds without PD's schedulers, for cases that assert a leader's first response. Otherwise PD could move
/// the leader between the lookup and the request. node/kv.js tests clients while leaders move.
/// </summary>
internal static class QuietPlayground
{
    /// <param name="api">The API mode.</param>
    /// <param name="arguments">Additional arguments for the playground.</param>
    public static Task<PlaygroundProcess> StartAsync(string api, int portOffset, string arguments = "") =>
        PlaygroundProcess.StartAsync($"--ephemeral --api {api} --set tikv.pd.schedulers=[] {arguments}", portOffset);
}
