using System.Diagnostics;
using System.Globalization;

namespace TiKvActors.Stress.Check;

/// <summary>Measures the resources that a cluster uses, every few seconds.</summary>
internal sealed class ResourceSampler(RelayedCluster cluster, Action<string> messages)
{
    private const int SamplesPerMessage = 12;

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(5);

    private readonly List<ResourceSample> _samples = [];

    public IReadOnlyList<ResourceSample> Samples => _samples;

    /// <param name="duration">How long the process of <see cref="CheckOptions.SparedStore"/> will live.</param>
    public async Task RunAsync(TimeSpan duration, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        using var process = Process.GetProcessById(
            cluster.Processes.Nodes[CheckOptions.SparedStore - 1].ProcessId!.Value
        );
        using var timer = new PeriodicTimer(_interval);
        while (await timer.WaitForNextTickAsync(cancellation) && watch.Elapsed < duration - _interval)
        {
            process.Refresh();
            var sample = new ResourceSample(
                watch.Elapsed,
                process.WorkingSet64,
                cluster.Disks[CheckOptions.SparedStore - 1].CountDescriptors(process.Id),
                process.Threads.Count,
                cluster.Disks.Sum(disk => SizeOf(new DirectoryInfo(disk.Root)))
            );
            _samples.Add(sample);
            if (_samples.Count % SamplesPerMessage == 0)
                messages(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"in use: {sample.MemoryBytes >> 20} MiB of memory, {sample.Descriptors} descriptors, "
                            + $"{sample.Threads} threads, {sample.DiskBytes >> 20} MiB on all disks"
                    )
                );
        }
    }

    private static long SizeOf(DirectoryInfo directory)
    {
        try
        {
            // Exists also caches the length, so a file that is deleted afterwards causes no exception.
            return directory.EnumerateFiles().Sum(file => file.Exists ? file.Length : 0)
                + directory.EnumerateDirectories().Sum(SizeOf);
        }
        catch (DirectoryNotFoundException)
        {
            // The store has deleted it meanwhile, or a power loss is replacing it.
            return 0;
        }
    }
}
