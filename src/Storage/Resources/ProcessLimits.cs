namespace TiKvActors.Storage.Resources;

/// <summary>The resources that a process may use.</summary>
/// <param name="MemoryBytes">The memory of its container or machine, less a margin for the system.</param>
/// <param name="HeapBytes">The limit of .NET's heap.</param>
/// <param name="Descriptors">The limit of open files and connections.</param>
internal sealed record ProcessLimits(long MemoryBytes, long HeapBytes, long Descriptors)
{
    public static ProcessLimits Read()
    {
        // .NET has read the limit of the cgroup. It regards memory as short from 90 % of that limit, or of the
        // machine's memory.
        var memory = GC.GetGCMemoryInfo();
        return new ProcessLimits(
            memory.HighMemoryLoadThresholdBytes,
            memory.TotalAvailableMemoryBytes,
            FileDescriptors.Limit
        );
    }
}
