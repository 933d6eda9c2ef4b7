using System.Diagnostics;

namespace TiKvActors.Stress;

/// <summary>The CPU time and the resident memory of some processes at one moment.</summary>
internal sealed class ProcessUsage
{
    private readonly Dictionary<int, TimeSpan> _cpu = [];

    public ProcessUsage(IEnumerable<int> processIds)
    {
        foreach (var id in processIds)
        {
            using var process = Process.GetProcessById(id);
            _cpu.Add(id, process.TotalProcessorTime);
            MemoryBytes.Add(process.WorkingSet64);
        }
    }

    public IEnumerable<TimeSpan> CpuOfEach => _cpu.Values;

    public IEnumerable<int> ProcessIds => _cpu.Keys;

    public List<long> MemoryBytes { get; } = [];

    /// <summary>Returns the CPU time since an earlier moment, without that of processes which have ended.</summary>
    public TimeSpan CpuSince(ProcessUsage earlier) =>
        _cpu.Aggregate(TimeSpan.Zero, (sum, process) =>
            sum + process.Value - earlier._cpu.GetValueOrDefault(process.Key)
        );
}
