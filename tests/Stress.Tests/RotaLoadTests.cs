using TiKvActors.Client;
using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Tests;

[Trait("Tier", "Full")]
public sealed class RotaLoadTests
{
    /// <summary>
    /// If snapshot isolation passed the check, it would prove nothing about serializable transactions.
    /// </summary>
    [Theory]
    [InlineData(TransactionIsolation.Serializable, true)]
    [InlineData(TransactionIsolation.Snapshot, false)]
    public async Task History_of_the_rota_is_serializable_only_at_that_level(TransactionIsolation level, bool passes)
    {
        const int Shifts = 4;
        await using var cluster = new PlaygroundProcess("--ephemeral", Ports.FreeOffset());
        await cluster.ReadyAsync();
        await using var client = new TikvClient(cluster.Endpoint);
        using var directory = new TemporaryDirectory();
        using (var history = new HistoryWriter(directory.File("history"), "test"))
        {
            var ids = 0;
            string NewId() => $"{Interlocked.Increment(ref ids)}";
            var loads = Enumerable
                .Range(0, 8)
                .Select(number => new RotaLoad(new CallRecorder(history, number), new Random(number), Shifts, NewId))
                .ToList();
            // Each shift gets its first row alone, so that only write skew is left to find.
            await RunAsync(loads[0], 50);
            await Task.WhenAll(loads.Select(load => RunAsync(load, 300)));
        }

        var verdict = HistoryChecker.Check(HistoryReader.Read([directory.File("history")]));
        Assert.Equal(passes ? null : Anomaly.WriteSkew, verdict.Serializability?.Anomaly);
        Assert.Equal(passes, verdict.IsIsolated);

        async Task RunAsync(RotaLoad load, int transactions)
        {
            for (var i = 0; i < transactions; i++)
                await CheckLoad.TolerateAsync(() => load.RunAsync(client.Transactions, level));
        }
    }
}
