using System.Globalization;

namespace TiKvActors.Benchmarks.PdSimulation;

/// <summary>
/// Measures a cluster that is in balance, then adds stores until it is in balance again. Prints the statistics.
/// </summary>
internal sealed class Measurement(LargeCluster cluster, int regions)
{
    /// <summary>The cluster counts as balanced if each store has its share of leaders and data within 5 %.</summary>
    private const double Target = 0.05;

    private const int QuietMinutes = 5;
    private static readonly TimeSpan _minute = TimeSpan.FromMinutes(1);

    private Spread Data => Spread.Of(cluster.DataOfStores);

    private Spread Leaders => Spread.Of(cluster.LeadersOfStores);

    public void Run(int added, int minutes, string? csv)
    {
        MeasureMemory();
        MeasureIdle();
        MeasureQueries();
        if (added > 0)
            Balance(added, minutes, csv);
    }

    private static void Print(string what, FormattableString value) =>
        Console.WriteLine($"{what, -65} {value.ToString(CultureInfo.InvariantCulture)}");

    private void MeasureMemory()
    {
        var before = GC.GetTotalMemory(forceFullCollection: true);
        cluster.ReportAllRegions();
        // Statistics come with the next heartbeats.
        cluster.Run(_minute);
        var bytes = GC.GetTotalMemory(forceFullCollection: true) - before;
        Print("PD's memory for each region", $"{(double)bytes / regions:N0} bytes");
        Print("CPU time to take in all regions", $"{CpuOf(PdWork.Changes):N1} s");
    }

    private void MeasureIdle()
    {
        const int Minutes = 2;
        var heartbeats = CpuOf(PdWork.Heartbeats);
        var scheduling = CpuOf(PdWork.Scheduling);
        var encoding = CpuOf(PdWork.Encoding);
        var count = cluster.Heartbeats;
        cluster.LongestRun = default;
        cluster.Run(Minutes * _minute);
        count = cluster.Heartbeats - count;
        Print("heartbeats in a virtual minute", $"{count / Minutes:N0}");
        Print("CPU time of PD's actor for them", $"{(CpuOf(PdWork.Heartbeats) - heartbeats) / Minutes:N1} s");
        Print("CPU time to decode them", $"{(CpuOf(PdWork.Encoding) - encoding) / Minutes:N1} s");
        PrintScheduling(scheduling, Minutes);
    }

    private void PrintScheduling(double before, int minutes)
    {
        var seconds = (CpuOf(PdWork.Scheduling) - before) / minutes;
        var longest = cluster.LongestRun.TotalMilliseconds;
        Print(
            "CPU time for patrol and schedulers",
            $"{seconds:N1} s in a virtual minute, at most {longest:N0} ms at once"
        );
    }

    private double CpuOf(PdWork work) => cluster.CpuOf(work).TotalSeconds;

    private void MeasureQueries()
    {
        foreach (var (what, limit) in new[] { ("GetRegion", 1), ("ScanRegions of 16 regions", 16) })
        {
            const int Count = 200_000;
            var queries = CpuOf(PdWork.Queries);
            var encoding = CpuOf(PdWork.Encoding);
            cluster.Query(Count, limit);
            queries = CpuOf(PdWork.Queries) - queries;
            encoding = CpuOf(PdWork.Encoding) - encoding;
            Print(
                $"answers to {what} in a second of CPU time",
                $"{Count / queries:N0} by PD's actor, {Count / (queries + encoding):N0} with decoding and encoding"
            );
        }
    }

    private void Balance(int added, int minutes, string? csv)
    {
        var stores = cluster.DataOfStores.Count;
        var events = cluster.Events;
        var changes = CpuOf(PdWork.Changes);
        var scheduling = CpuOf(PdWork.Scheduling);
        var peersBefore = cluster.PeerMoves;
        var leadersBefore = cluster.LeaderMoves;
        Print("stores", $"{stores}, then {stores + added}");
        cluster.AddStores(added);
        cluster.LongestRun = default;
        Print("deviation from the mean, data and leaders", $"{Data.Deviation:P1}, {Leaders.Deviation:P1}");
        if (csv is not null)
            File.WriteAllText(
                csv,
                "minute,data lowest,data highest,leaders lowest,leaders highest,peers moved,leaders moved\n"
            );
        int minute = 0,
            balancedAt = 0,
            quiet = 0;
        for (; minute < minutes && quiet < QuietMinutes; minute++)
        {
            Note();
            var moves = (cluster.PeerMoves, cluster.LeaderMoves);
            cluster.Run(_minute);
            quiet = moves == (cluster.PeerMoves, cluster.LeaderMoves) ? quiet + 1 : 0;
            if (balancedAt == 0 && Data.Deviation < Target && Leaders.Deviation < Target)
                balancedAt = minute + 1;
        }

        Note();
        var peers = cluster.PeerMoves;
        var leaders = cluster.LeaderMoves;
        var least = (double)added / (stores + added);
        Print(
            "virtual time until balanced within 5 %",
            $"{(balancedAt > 0 ? $"{balancedAt} min" : $"not in {minute} min")}"
        );
        Print(
            "virtual time until nothing moved any more",
            $"{(quiet == QuietMinutes ? $"{minute - quiet} min" : $"not in {minute} min")}"
        );
        Print("deviation from the mean, data and leaders", $"{Data.Deviation:P1}, {Leaders.Deviation:P1}");
        Print(
            "peers moved",
            $"{peers.All - peersBefore.All:N0}; at least {3 * regions * least:N0} had to; {peers.Back - peersBefore.Back:N0} moved back"
        );
        Print(
            "leaders moved",
            $"{leaders.All - leadersBefore.All:N0}; {regions * least:N0} had to; {leaders.Back - leadersBefore.Back:N0} moved back"
        );
        Print("CPU time of these changes in a virtual minute", $"{(CpuOf(PdWork.Changes) - changes) / minute:N1} s");
        PrintScheduling(scheduling, minute);
        Print(
            "events in the journal",
            $"{cluster.Events.Count - events.Count:N0}, {(cluster.Events.Bytes - events.Bytes) / 1e6:N1} MB"
        );

        void Note()
        {
            if (csv is null)
                return;
            var values = string.Create(
                CultureInfo.InvariantCulture,
                $"{Data.Lowest:0.000},{Data.Highest:0.000},{Leaders.Lowest:0.000},{Leaders.Highest:0.000}"
            );
            File.AppendAllText(
                csv,
                $"{minute},{values},{cluster.PeerMoves.All - peersBefore.All},{cluster.LeaderMoves.All - leadersBefore.All}\n"
            );
        }
    }
}
