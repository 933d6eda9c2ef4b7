using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// What <c>tkv bench campaign</c> adds to a check: a load of large values, backups, and samples of the resources in
/// use.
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
        _sampler = new ResourceSampler(cluster, messages);
    }

    /// <summary>
    /// The stores' settings. With little memory, their caches and write buffers fill early in the campaign.
    /// </summary>
    public static IReadOnlyList<string> Settings { get; } = ["tikv.resources.memory=512MiB"];

    /// <returns>
    /// Completes after <see cref="CheckOptions.Duration"/>, when the calls that are under way have ended.
    /// </returns>
    public Task RunAsync(CancellationToken cancellation) =>
        Task.WhenAll(
            _load.RunAsync(_options.Duration, cancellation),
            _backups.RunAsync(cancellation),
            _sampler.RunAsync(_options.SparingTime, cancellation)
        );

    /// <summary>Reads the large values once more, and restores the backups. All faults must have ended.</summary>
    public async Task<CampaignReport> FinishAsync(CancellationToken cancellation)
    {
        await _load.ReadAllAsync(cancellation);
        var restored = await _backups.RestoreAllAsync(cancellation);
        return new CampaignReport(
            _load.Writes,
            _load.Loss,
            restored,
            new ResourceTrend(_sampler.Samples, _options.SparingTime)
        );
    }

    public ValueTask DisposeAsync()
    {
        _backups.Dispose();
        return _client.DisposeAsync();
    }
}
