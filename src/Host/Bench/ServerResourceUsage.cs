using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Bench;

/// <summary>
/// The total resource usage of the stores that responded. CPU and memory count once for each process.
/// </summary>
internal sealed record ServerResourceUsage
{
    private readonly string _stores;

    private ServerResourceUsage(List<StoreStatistics> stores)
    {
        var processes = stores.GroupBy(s => s.ProcessId).Select(p => p.MaxBy(s => s.ProcessCpuMicros)!).ToList();
        _stores = string.Join(' ', stores.Select(s => $"{s.StoreId}@{s.ProcessId}").Order(StringComparer.Ordinal));
        AcknowledgedWrites = stores.Sum(s => (long)s.AcknowledgedWrites);
        JournalEvents = stores.Sum(s => (long)s.JournalEvents);
        JournalBatches = stores.Sum(s => (long)s.JournalBatches);
        JournalSyncs = stores.Sum(s => (long)s.JournalSyncs);
        Cpu = TimeSpan.FromMicroseconds(processes.Sum(p => (long)p.ProcessCpuMicros));
        MemoryBytes = processes.Sum(p => (long)p.ProcessMemoryBytes);
    }

    public long AcknowledgedWrites { get; private init; }

    public long JournalEvents { get; private init; }

    public long JournalBatches { get; private init; }

    public long JournalSyncs { get; private init; }

    public TimeSpan Cpu { get; private init; }

    public long MemoryBytes { get; }

    public static async Task<ServerResourceUsage> ReadAsync(AdminApi admin, CancellationToken cancellation)
    {
        var responses = new List<StoreStatistics>();
        foreach (var store in await admin.Stores.ListAsync(cancellation))
        {
            try
            {
                responses.Add(await admin.Stores.GetStatisticsAsync(store.Id, cancellation));
            }
            catch (ConnectionFailedException)
            {
                // A stopped store costs nothing. If a store stops or starts during the workload, Since returns null.
            }
        }

        return new ServerResourceUsage(responses);
    }

    /// <summary>
    /// Returns the difference to an earlier reading, with the memory as it is now. Null if other stores or processes
    /// answered then, or if a counter has restarted.
    /// </summary>
    public ServerResourceUsage? Since(ServerResourceUsage earlier) =>
        _stores != earlier._stores
        || AcknowledgedWrites < earlier.AcknowledgedWrites
        || JournalBatches < earlier.JournalBatches
            ? null
            : this with
            {
                AcknowledgedWrites = AcknowledgedWrites - earlier.AcknowledgedWrites,
                JournalEvents = JournalEvents - earlier.JournalEvents,
                JournalBatches = JournalBatches - earlier.JournalBatches,
                JournalSyncs = JournalSyncs - earlier.JournalSyncs,
                Cpu = Cpu - earlier.Cpu,
            };
}
