using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Stress.Check;

/// <summary>Waits for states that a cluster without faults must reach.</summary>
internal static class ClusterWaiter
{
    public static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    private static readonly TimeSpan _interval = TimeSpan.FromMilliseconds(500);

    /// <param name="findObstacles">Returns what is still missing. An error of the cluster is an obstacle, too.</param>
    /// <exception cref="CommandException">There were still obstacles after <see cref="Timeout"/>.</exception>
    public static async Task UntilAsync(
        string goal,
        Func<Task<IEnumerable<string>>> findObstacles,
        CancellationToken cancellation
    )
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            string obstacles;
            try
            {
                obstacles = string.Join("; ", await findObstacles());
            }
            catch (TikvException e)
            {
                obstacles = e.Message;
            }

            if (obstacles.Length == 0)
                return;
            if (watch.Elapsed > Timeout)
                throw new CommandException(ExitCode.Failed, $"timed out waiting until {goal}: {obstacles}");
            await Task.Delay(_interval, cancellation);
        }
    }
}
