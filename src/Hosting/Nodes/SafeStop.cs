using TiKvActors.Actors.Nodes;

namespace TiKvActors.Hosting.Nodes;

/// <summary>Holds back the stop of a node until the cluster can spare it.</summary>
internal static class SafeStop
{
    private static readonly TimeSpan _surveyInterval = TimeSpan.FromSeconds(1);

    /// <param name="report">Told why the node waits, whenever that changes.</param>
    /// <param name="giveUp">Ends the wait. It needs a limit, because the other nodes may have stopped for good.</param>
    /// <returns>Null if the node may stop; otherwise why the cluster still needs it.</returns>
    public static async Task<string?> WaitAsync(TikvHost host, Action<string> report, CancellationToken giveUp)
    {
        var why = "the other nodes have not said whether they can spare it";
        try
        {
            while (!host.Ended.IsCompleted)
            {
                var reasons = await Tikv.Get(host.System).TryReserveStopAsync().WaitAsync(giveUp).ConfigureAwait(false);
                if (reasons.Count == 0)
                    break;
                var reported = why;
                why = string.Join("; ", reasons);
                if (why != reported)
                    report(why);
                // The random part separates nodes that were told to stop at the same time.
                await Task.Delay(_surveyInterval * (0.5 + Random.Shared.NextDouble()), giveUp).ConfigureAwait(false);
            }

            return null;
        }
        catch (OperationCanceledException) when (giveUp.IsCancellationRequested)
        {
            return why;
        }
    }
}
