using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Benchmarks.Restarts;

/// <summary>The load of a rolling restart. Each caller reads and changes a key of its own, in its own region.</summary>
internal static class Callers
{
    public sealed record Outcome(int Caller, long Milliseconds, bool HasFailed);

    public const int Count = 6;

    private static readonly TimeSpan _pause = TimeSpan.FromMilliseconds(20);

    public static Task SplitAsync(TikvClient client, CancellationToken cancellation)
    {
        TikvBytes[] boundaries = [.. Enumerable.Range(1, Count - 1).Select(caller => (TikvBytes)$"k{caller}")];
        return client.Admin.Regions.SplitAsync(boundaries, KeyKind.Transactional, cancellation);
    }

    /// <summary>Runs until the token is cancelled.</summary>
    /// <param name="owner">Keeps the keys apart from those of other processes.</param>
    /// <param name="report">Gets every call but each caller's first, which connects and compiles the code.</param>
    public static Task RunAsync(ITikvClient client, string owner, Action<Outcome> report, CancellationToken stopping)
    {
        return Task.WhenAll(Enumerable.Range(0, Count).Select(RunAsync));

        async Task RunAsync(int caller)
        {
            await CallAsync(caller);
            while (!stopping.IsCancellationRequested)
            {
                report(await CallAsync(caller));
                await Task.Delay(_pause, CancellationToken.None);
            }
        }

        async Task<Outcome> CallAsync(int caller)
        {
            var watch = Stopwatch.StartNew();
            try
            {
                await client.Transactions.RunAsync(
                    t => ChangeAsync(t, $"k{caller}/{owner}"),
                    null,
                    CancellationToken.None
                );
                return new Outcome(caller, watch.ElapsedMilliseconds, HasFailed: false);
            }
            catch (TikvException)
            {
                return new Outcome(caller, watch.ElapsedMilliseconds, HasFailed: true);
            }
        }
    }

    private static async Task ChangeAsync(ITransaction transaction, string key)
    {
        var value = await transaction.GetAsync(key) ?? [0];
        await transaction.PutAsync(key, new[] { (byte)(value[0] + 1) });
    }
}
