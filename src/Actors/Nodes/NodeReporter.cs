using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Gateway;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.History;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Regions.Transactions;
using TiKvActors.Storage.Resources;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Nodes;

/// <summary>Builds a node's reports on the thread pool. Thread-safe.</summary>
internal sealed class NodeReporter(ActorSystem system, TikvExtension tikv)
{
    private const int MaxBytes = 1 << 20;
    private const int MaxLockWaits = 1000;
    private const int MaxKeyBytes = 256;
    private const int MaxErrorLength = 1000;

    /// <summary>
    /// How long a report waits for peers and shards of this node. Those that take longer are omitted.
    /// </summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromMilliseconds(500);

    private readonly NodeMonitoringData _records = NodeMonitoringData.Get(system);

    private readonly Lazy<IReadOnlyList<NodeSetting>> _settings = new(() =>
        NodeSettingList.Of(system.Settings.Config, SettingOrigins.Of(system))
    );

    /// <summary>Returns the name of a level as reports and requests have it.</summary>
    public static string NameOf(LogLevel level) => level.StringFor().ToLowerInvariant();

    /// <summary>
    /// Returns a report that fits into a frame of remoting. A failure is returned in <see cref="NodeReport.Error"/>.
    /// </summary>
    public async Task<NodeReport> ReportAsync(NodeReportRequest request, ulong storeId)
    {
        try
        {
            return await Task.Run(() => BuildAsync(request, storeId)).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            var error = ReportTrimmer.Shorten($"the node cannot create its report: {e.Message}", MaxErrorLength);
            return new NodeReport
            {
                Address = tikv.Address,
                StoreId = storeId,
                Error = error,
            };
        }
    }

    private async Task<NodeReport> BuildAsync(NodeReportRequest request, ulong storeId)
    {
        var lockWaits = request.WithLockWaits ? LockWaitsAsync() : Task.FromResult<IEnumerable<WaitingTransaction>>([]);
        var shards = request.WithShards ? ShardsAsync() : Task.FromResult<IEnumerable<EntityShards>>([]);
        var report = new NodeReport
        {
            Address = tikv.Address,
            StoreId = storeId,
            MemberId = tikv.Node is null ? 0 : MetaClient.Get(system).Identity.Describe()?.MemberId ?? 0,
            Roles = { AkkaCluster.Get(system).SelfRoles.Order(StringComparer.Ordinal) },
            PdAddress = tikv.Clients.Pd,
            Version = ProgramVersion.Current.Release,
            StartedMillis = _records.StartedMillis,
            Problems =
            {
                Problems(
                    tikv.Removed.IsCompletedSuccessfully ? (await tikv.Removed.ConfigureAwait(false)).Reason : null
                ),
            },
            Slowdown = tikv.Health.Slowdown,
            FailedLinks = { Connectivity.Get(system).FailedLinks },
            IsClosed = tikv.ClosedReason is not null,
            Resources = Resources(),
            LogLevel = NameOf(system.EventStream.LogLevel),
            RoundTrips = { tikv.Health.RoundTrips() },
            Samples = { _records.History.Read(request.HistorySeconds, request.StepSeconds) },
        };
        if (request.WithSlowRequests)
            report.SlowRequests.AddRange(tikv.RequestMonitor.SlowRequests());
        if (request.WithEvents)
            report.Events.AddRange(_records.Events.Read());
        if (request.WithSettings)
            report.Settings.AddRange(_settings.Value.Select(setting => setting.Clone()));
        report.LockWaits.AddRange(await lockWaits.ConfigureAwait(false));
        report.Shards.AddRange(await shards.ConfigureAwait(false));
        // The other half of the frame is more than enough for the envelope.
        var frame = system.Settings.Config.GetByteSize(AkkaSettingsCheck.FrameSize, null) ?? long.MaxValue;
        ReportTrimmer.Fit(report, (int)Math.Min(MaxBytes, frame / 2));
        report.TimeMillis = TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds();
        return report;
    }

    /// <param name="removal">Why the node was removed from the cluster; null if it was not.</param>
    private IEnumerable<string> Problems(string? removal)
    {
        if (removal is not null)
            yield return removal;
        foreach (var outage in NodeOutages.WithRemedies(tikv))
            yield return outage;
        foreach (var refusal in tikv.Refusals)
            yield return refusal;
        if (tikv.Membership.Blocker is { Length: > 0 } blocker)
            yield return $"{ErrorTexts.NotClusterMember}: {blocker}";
        foreach (var warning in tikv.Membership.JoinWarnings)
            yield return warning;
        if (tikv.Node is { HashedKeys.HasDetected: true })
            yield return HashedKeyDetector.Warning;
        if (tikv.Disk.Full is { } full)
            yield return $"the store refuses new data, because {full}. Free some space, or add a store";
        var damaged = tikv.Counters.DamagedReplicas;
        if (tikv.Engines?.Data.Damage is { } damage)
            yield return $"an SST file is damaged: {damage}. "
                + DirectoryPeers.RemedyForDamage(tikv.Settings.DataDirectory);
        else if (damaged > 0)
            yield return $"{damaged} of the store's replicas are damaged. PD replaces them; then replace the store";
        foreach (var warning in NodeOutages.Warnings(tikv))
            yield return warning;
    }

    private NodeResources Resources()
    {
        var limits = ProcessLimits.Read();
        return new NodeResources
        {
            DiskBytes = (ulong)tikv.Disk.Capacity,
            AvailableBytes = (ulong)tikv.Disk.Available,
            UsedBytes = (ulong)tikv.Disk.Used,
            MemoryBytes = (ulong)Environment.WorkingSet,
            MemoryLimitBytes = (ulong)limits.MemoryBytes,
            OpenFiles = (uint)FileDescriptors.CountOpen(),
            OpenFilesLimit = limits.Descriptors == int.MaxValue ? 0 : (uint)limits.Descriptors,
            SstFiles = (uint)tikv.Disk.SstFiles,
            OpenSstFilesLimit = (uint)(tikv.Engines?.Data.MaxOpenSstFiles ?? 0),
            Cores = (uint)Environment.ProcessorCount,
            ProcessId = (ulong)Environment.ProcessId,
        };
    }

    private async Task<IEnumerable<WaitingTransaction>> LockWaitsAsync()
    {
        var waits = await LockWaitInfoHandler.RunAsync(tikv.Store?.Router, _timeout).ConfigureAwait(false);
        return waits
            .Entries.OrderByDescending(w => w.WaitTime)
            .Take(MaxLockWaits)
            .Select(w => new WaitingTransaction
            {
                WaitingTs = w.Txn,
                HolderTs = w.WaitForTxn,
                Key = w.Key.Length <= MaxKeyBytes ? w.Key : ByteString.CopyFrom(w.Key.Span[..MaxKeyBytes]),
                WaitedMillis = w.WaitTime,
            });
    }

    private async Task<IEnumerable<EntityShards>> ShardsAsync()
    {
        // Asking for the extension would start it.
        if (!system.HasExtension<ClusterSharding>())
            return [];
        var sharding = ClusterSharding.Get(system);
        var types = sharding
            .ShardTypeNames.Order(StringComparer.Ordinal)
            .Select(type => ShardsAsync(type, sharding.ShardRegion(type)));
        return (await Task.WhenAll(types).ConfigureAwait(false)).OfType<EntityShards>();
    }

    private static async Task<EntityShards?> ShardsAsync(string typeName, IActorRef region)
    {
        var response = await region
            .TryAskAsync<ShardRegionStats>(GetShardRegionStats.Instance, _timeout)
            .ConfigureAwait(false);
        if (response is not { Stats: var shards })
            return null;
        return new EntityShards
        {
            TypeName = typeName,
            Shards = (uint)shards.Count,
            Entities = (uint)shards.Values.Sum(),
        };
    }
}
