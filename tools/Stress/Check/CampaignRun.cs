using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Stress.Resources;

namespace TiKvActors.Stress.Check;

/// <summary>
/// What <c>tkv stress campaign</c> adds to a check: a load of large values, backups, bulk loads, and samples of the
/// resources in use.
/// </summary>
internal sealed class CampaignRun : IAsyncDisposable
{
    /// <summary>
    /// How many times farther apart faults are than in a check. The cluster needs quiet moments for GC and for backups.
    /// </summary>
    public const int FaultSpacing = 6;

    private readonly TikvClient _client;
    private readonly CheckOptions _options;
    private readonly OverwriteLoad _load;
    private readonly CampaignBackups _backups;
    private readonly CampaignImports _imports;
    private readonly RelayedCluster _cluster;
    private readonly ResourceSampler _sampler;

    public CampaignRun(RelayedCluster cluster, CheckOptions options, string directory, Action<string> messages)
    {
        _client = new TikvClient(
            cluster.Processes.Endpoints,
            new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(60), Tls = cluster.Processes.Tls }
        );
        _options = options;
        _load = new OverwriteLoad(_client.Raw, options.Seed, messages);
        _backups = new CampaignBackups(_client, cluster.Processes, options, directory, messages);
        _imports = new CampaignImports(_client, options, messages);
        _sampler = new ResourceSampler(_ => Task.FromResult(MeasureResources()), messages);
        _cluster = cluster;
    }

    /// <summary>
    /// The stores' settings. With little memory, their caches and write buffers fill early in the campaign. The
    /// record cache evicts all the time.
    /// </summary>
    public static IReadOnlyList<string> Settings { get; } =
    ["tikv.resources.memory=512MiB", "tikv.internal.storage.record-cache-size=4KiB"];

    /// <returns>
    /// Completes after <see cref="CheckOptions.Duration"/>, when the calls that are in progress have ended.
    /// </returns>
    public Task RunAsync(CancellationToken cancellation) =>
        Task.WhenAll(
            _load.RunAsync(_options.Duration, cancellation),
            _backups.RunAsync(cancellation),
            _imports.RunAsync(cancellation),
            _sampler.RunAsync(_options.SparingTime, cancellation)
        );

    /// <summary>Reads all that was written, and restores the backups. All faults must have ended.</summary>
    public async Task<CampaignReport> FinishAsync(CancellationToken cancellation)
    {
        await _load.ReadAllAsync(cancellation);
        var damaged = await _imports.FindDamagedAsync(cancellation);
        var restored = await _backups.RestoreAllAsync(cancellation);
        return new CampaignReport(
            _load.Writes,
            _load.Loss,
            _imports.Loads,
            damaged,
            restored,
            new ResourceTrend(_sampler.Samples, _options.SparingTime)
        );
    }

    public ValueTask DisposeAsync()
    {
        _backups.Dispose();
        return _client.DisposeAsync();
    }

    /// <summary>Measures the process of the spared store, and the disks of all stores together.</summary>
    private OrderedDictionary<Resource, double> MeasureResources()
    {
        const int Spared = CheckOptions.SparedStore - 1;
        using var process = Process.GetProcessById(_cluster.Processes.Nodes[Spared].ProcessId!.Value);
        return new()
        {
            [Resource.Memory] = Resource.Mebibytes(process.WorkingSet64),
            [Resource.Descriptors] = _cluster.Disks[Spared].CountDescriptors(process.Id),
            [Resource.Threads] = process.Threads.Count,
            [Resource.Disks] = Resource.Mebibytes(_cluster.Disks.Sum(disk => DiskUsage.Of(disk.Root))),
        };
    }
}
