using System.Text.RegularExpressions;
using Akka.Cluster.Sharding;
using Akka.Cluster.Tools.PublishSubscribe;
using Akka.Cluster.Tools.Singleton;
using Akka.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Serialization;
using TiKvActors.Placement;
using TiKvActors.Placement.Etcd;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Membership;
using TiKvActors.Regions.Meta;
using TiKvActors.Regions.Monitoring.Requests;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors;

/// <summary>The settings under <c>tikv</c>. reference.conf explains them, with their units and consequences.</summary>
public sealed partial record TikvSettings
{
    /// <summary>Empty on a node that keeps no data.</summary>
    public required string DataDirectory { get; init; }

    /// <summary>Whether the node has the role <c>pd</c>, so that PD may run on it.</summary>
    public required bool PdEnabled { get; init; }

    public required bool StoreEnabled { get; init; }

    /// <summary>Null for the mode with which the cluster was created; a new cluster gets v2.</summary>
    public required APIVersion? ApiVersion { get; init; }

    public required StorageSettings Storage { get; init; }

    /// <summary>The node's memory and file descriptors.</summary>
    public ResourceBudget Budget { get; private init; } = null!;

    internal FeedSettings Feeds { get; private init; } = null!;

    internal PdSettings Pd { get; private init; } = null!;

    internal StoreSettings Store { get; private init; } = null!;

    internal TimeSpan LockCheckInterval { get; private init; }

    /// <summary>Zero if nothing is handed over.</summary>
    internal TimeSpan HandOverTimeout { get; private init; }

    internal DiskSettings Disk { get; private init; } = null!;

    internal LinkSettings Link { get; private init; } = null!;

    /// <summary>The peers' settings. The store fills in its id.</summary>
    internal PeerConfig Peer { get; private init; } = null!;

    internal SnapshotSettings Snapshot { get; private init; } = null!;

    internal GatewaySettings Gateway { get; private init; } = null!;

    internal RequestMonitorSettings RequestMonitor { get; private init; } = null!;

    internal MetaSettings Meta { get; private init; } = null!;

    /// <summary>
    /// Returns the embedded reference.conf of this and all lower layers. An actor system that runs a node needs it as a
    /// fallback.
    /// </summary>
    public static Config Reference() =>
        ConfigurationFactory
            .FromResource("TiKvActors.Actors.reference.conf", typeof(TikvSettings).Assembly)
            .WithFallback(StorageHocon.Reference())
            .WithFallback(ConfigurationFactory.ParseString(ProtocolHocon.Reference))
            .WithFallback(ClusterSharding.DefaultConfig())
            // Akka adds these too late for its serializers to be registered.
            .WithFallback(ClusterSingleton.DefaultConfig())
            .WithFallback(DistributedPubSub.DefaultConfig());

    /// <exception cref="ConfigurationException">
    /// A value is missing or out of its range; the message names the key.
    /// </exception>
    public static TikvSettings From(Config system)
    {
        var config = new SettingsSection(system.WithFallback(Reference()), "tikv");
        var pd = config.Section("pd");
        var store = config.Section("store");
        var raft = config.Section("raft");
        var region = config.Section("region");
        var tick = store.PositiveTime("tick-interval");
        var meta = ReadMeta(system);
        var initialStores = JoinConfig.Read(system).InitialStores;
        var budget = ResourceBudget.From(system);
        APIVersion? apiVersion = pd.Text("api-version") is { Length: > 0 } mode ? ParseApiVersion(mode) : null;
        var directory = config.Text("data-directory");
        if (directory.Length == 0 && config.Switch("store.enabled"))
            throw new ConfigurationException("tikv.data-directory is not set: a node needs a directory for its store");
        return new TikvSettings
        {
            DataDirectory = directory,
            PdEnabled = system.GetStringList("akka.cluster.roles", []).Contains(PdSingleton.Role),
            StoreEnabled = config.Switch("store.enabled"),
            ApiVersion = apiVersion,
            Storage = StorageSettings.From(system, budget),
            Budget = budget,
            Feeds = new FeedSettings(config.Size("store.max-feeds-size", auto: budget.FeedBytes)),
            Pd = new PdSettings(
                new PdConfig(initialStores ?? PdSettings.AutoInitialStores, apiVersion, (uint)pd.Count("id-window"))
                {
                    StoreDisconnectTime = pd.PositiveTime("store-disconnect-time"),
                    Scheduling = ReadScheduling(pd),
                    Schedulers = ReadSchedulers(pd),
                    SplitBytes = ReadSplit(region).Bytes,
                    SplitRows = ReadSplit(region).Rows,
                    MaxReplicas = (uint)pd.Count("max-replicas"),
                    KeyspaceIdWidth = pd.Switch("wide-keyspace-ids") ? KeyspaceIdWidth.Wide : KeyspaceIdWidth.Narrow,
                    SplitsKeyspaces = pd.Switch("split-keyspaces"),
                    Gc = config.Switch("gc.enabled")
                        ? new GcPolicy(config.PositiveTime("gc.life-time"), config.PositiveTime("gc.run-interval"))
                        : null,
                },
                pd.Count("snapshot-interval"),
                ReadTimestamps(pd),
                pd.PositiveTime("release-timeout"),
                pd.PositiveTime("restart-backoff"),
                pd.PositiveTime("restart-backoff-max")
            )
            {
                ScheduleInterval = pd.PositiveTime("schedule-interval"),
                Etcd = ReadEtcd(pd),
            },
            Store = new StoreSettings(
                tick,
                store.PositiveTime("pd-heartbeat-interval"),
                store.PositiveTime("region-heartbeat-interval"),
                store.PositiveTime("pd-retry-interval"),
                store.CountByCores("appliers", coresForEach: 4, min: 2),
                store.Size32("apply-batch-size"),
                store.CountByCores("point-readers", coresForEach: 1, min: 2),
                store.CountByCores("scan-readers", coresForEach: 2, min: 2),
                store.PositiveTime("peer-restart-backoff"),
                store.PositiveTime("peer-restart-backoff-max"),
                store.PositiveTime("engine-restart-backoff")
            )
            {
                Labels = ReadLabels(config),
                SafeTsInterval = store.PositiveTime("safe-ts-interval"),
                ElectionsPerTick = 32 * Environment.ProcessorCount,
                ApplyGatherTime = store.TimeOrZero("apply-gather-time"),
            },
            LockCheckInterval = config.PositiveTime("gc.lock-check-interval"),
            HandOverTimeout = store.TimeOrZero("hand-over-timeout"),
            Disk = new DiskSettings(
                config.Size("disk.reserve"),
                config.PositiveTime("disk.check-interval"),
                config.PositiveTime("disk.reclaim-interval")
            ),
            Link = new LinkSettings(
                config.Size32("link.batch-size"),
                config.Count("link.max-waiting"),
                config.Switch("link.compress")
            ),
            Peer = ReadPeer(region, raft, tick) with { LockMemory = new MemoryQuota(budget.LockBytes) },
            Snapshot = ReadSnapshots(config),
            RequestMonitor = new RequestMonitorSettings(
                config.TimeOrZero("monitoring.slow-threshold"),
                Ratio(config, "monitoring.trace-sample-ratio")
            ),
            Gateway = new GatewaySettings(
                config.Count("gateway.max-requests"),
                config.Size("gateway.max-requests-size", auto: budget.RequestBytes),
                config.Count("gateway.max-routed-requests"),
                config.Size32("gateway.batch-response-size"),
                config.Size32("gateway.max-response-size"),
                config.PositiveTime("gateway.default-deadline"),
                config.PositiveTime("gateway.attempt-timeout")
            )
            {
                Shards = config.CountByCores("gateway.shards", coresForEach: 4, min: 1),
                MaxResponsesBytes = config.Size("gateway.max-responses-size", auto: budget.ResponseBytes),
            },
            Meta = meta,
        };
    }

    /// <summary>Reads only <c>tikv.meta</c>, for a system that may have no store.</summary>
    /// <exception cref="ConfigurationException">A value is out of its range; the message names the key.</exception>
    public static MetaSettings ReadMeta(Config system)
    {
        var config = new SettingsSection(system.WithFallback(Reference()), "tikv");
        var calls = new MetaCallSettings(
            config.PositiveTime("meta.call-deadline"),
            config.PositiveTime("meta.attempt-timeout"),
            config.PositiveTime("meta.retry-backoff")
        );
        return new MetaSettings(
            calls,
            config.Text("data-directory"),
            config.PositiveTime("meta.member-check-interval")
        );
    }

    /// <summary>Reads only <c>tikv.cluster</c>.</summary>
    /// <exception cref="ConfigurationException">A value is out of its range; the message names the key.</exception>
    internal static FormationSettings ReadCluster(Config system)
    {
        var config = new SettingsSection(system.WithFallback(Reference()), "tikv");
        return new FormationSettings(
            config.PositiveTime("cluster.retry-interval"),
            config.PositiveTime("cluster.check-interval"),
            config.PositiveTime("cluster.answer-timeout"),
            config.PositiveTime("cluster.join-timeout"),
            config.PositiveTime("cluster.forgotten-timeout"),
            config.PositiveTime("cluster.quarantine-timeout")
        );
    }

    /// <summary>Reads only <c>tikv.sharding</c>, for a system that may have no store.</summary>
    /// <exception cref="ConfigurationException">A value is out of its range; the message names the key.</exception>
    public static ShardingSettings ReadSharding(Config system)
    {
        var config = new SettingsSection(system.WithFallback(Reference()), "tikv");
        return new ShardingSettings(
            config.PositiveTime("sharding.leader-timeout"),
            config.PositiveTime("sharding.retry-interval"),
            config.PositiveTime("sharding.move-timeout"),
            config.Count("sharding.max-moving"),
            config.TimeOrZero("sharding.passivate-idle-after")
        );
    }

    /// <exception cref="ConfigurationException">The text is none of the three modes.</exception>
    public static APIVersion ParseApiVersion(string text) =>
        text switch
        {
            "v2" => APIVersion.V2,
            "v1" => APIVersion.V1,
            "v1ttl" => APIVersion.V1Ttl,
            _ => throw new ConfigurationException(
                $"tikv.pd.api-version = \"{text}\" is unknown: it must be v2, v1 or v1ttl"
            ),
        };

    private static SchedulingConfig ReadScheduling(SettingsSection pd)
    {
        var scheduling = new SchedulingConfig
        {
            LeaderScheduleLimit = pd.WholeNumber("leader-schedule-limit"),
            RegionScheduleLimit = pd.WholeNumber("region-schedule-limit"),
            ReplicaScheduleLimit = pd.WholeNumber("replica-schedule-limit"),
            HotRegionScheduleLimit = pd.WholeNumber("hot-region-schedule-limit"),
            MergeScheduleLimit = pd.WholeNumber("merge-schedule-limit"),
            MaxMergeRegionSize = pd.Size32("max-merge-region-size", min: 0),
            MaxMergeRegionKeys = pd.WholeNumber("max-merge-region-keys"),
            SplitMergeInterval = pd.TimeOrZero("split-merge-interval"),
            StoreLimit = pd.Number("store-limit"),
            MaxStoreDownTime = pd.PositiveTime("max-store-down-time"),
            LocationLabels = [.. pd.List("location-labels")],
            IsolationLevel = pd.Text("isolation-level"),
            LowSpaceRatio = pd.Number("low-space-ratio"),
            VerifyInterval = pd.TimeOrZero("verify-interval"),
            VerifyRate = pd.Size("verify-rate"),
            RemoveExtraReplica = pd.Switch("remove-extra-replica"),
        };
        try
        {
            return SchedulingSettings.Check(scheduling, pd.PositiveTime("store-disconnect-time"));
        }
        catch (ArgumentException e)
        {
            throw new ConfigurationException($"tikv.pd: {e.Message}", e);
        }
    }

    private static IReadOnlyList<string> ReadSchedulers(SettingsSection pd)
    {
        var names = pd.List("schedulers");
        var unknown = names.FirstOrDefault(n => !SchedulerTable.Initial.Contains(n));
        return unknown is null
            ? [.. names]
            : throw new ConfigurationException(
                $"tikv.pd.schedulers has {unknown}: use {string.Join(", ", SchedulerTable.Initial)}"
            );
    }

    private static SplitSettings ReadSplit(SettingsSection region) =>
        new()
        {
            Bytes = region.Size32("split-size"),
            Rows = region.Count("split-keys"),
            ReadsPerSecond = region.Count("split-qps"),
            ReadBytesPerSecond = region.Size32("split-bytes"),
            ScanTimePerSecond = region.PositiveTime("split-scan-time"),
        };

    private static SnapshotSettings ReadSnapshots(SettingsSection config)
    {
        var maxRate = config.Size("snapshot.max-rate", min: 0);
        return new SnapshotSettings(
            config.CountByCores("snapshot.max-receiving", coresForEach: 4, min: 2),
            config.PositiveTime("snapshot.chunk-timeout"),
            MaxRate: maxRate == 0 ? int.MaxValue : maxRate,
            MinRate: config.Size("snapshot.min-rate", auto: Environment.ProcessorCount * (2L << 20))
        );
    }

    private static PeerConfig ReadPeer(SettingsSection region, SettingsSection raft, TimeSpan tick)
    {
        var maxEntry = region.Size32("max-entry-size");
        return new PeerConfig
        {
            StoreId = 0,
            Raft = new RaftConfig
            {
                Id = 0,
                ElectionTimeoutTicks = raft.Count("election-timeout-ticks"),
                HeartbeatTicks = raft.Count("heartbeat-ticks"),
                TickInterval = tick,
                ClockDriftBound = raft.Number("clock-drift-bound"),
                MaxMessageBytes = raft.Size32("max-message-size"),
                MaxInflightMessages = raft.Count("max-inflight-messages"),
                MaxInflightBytes = raft.Size32("max-inflight-size"),
                MaxDeferredBytes = raft.Size32("max-deferred-size", min: 0),
                MaxCachedLogBytes = raft.Size32("cached-log-size"),
                // The configured limit applies to keys and values. Leave room for their encoding and for the command
                // around them.
                MaxEntryBytes = maxEntry + (maxEntry / 8) + Protocol.RequestLimits.MaxEntryOverheadBytes,
                MaxPendingBytes = 2L * region.Size32("max-pending-size"),
            },
            // This counts encoded keys. The length of the user's own keys and values has been checked before.
            MaxEntryBytes = maxEntry + Protocol.RequestLimits.MaxEntryOverheadBytes,
            MaxPendingRequests = region.Count("max-pending-requests"),
            MaxPendingBytes = region.Size32("max-pending-size"),
            MaxProposalBytes = region.Size32("max-proposal-size"),
            LogCompactionThresholdBytes = region.Size32("log-compaction-threshold"),
            LogLimitBytes = region.Size32("log-limit"),
            CatchUpLogLimitBytes = region.Size32("catch-up-log-limit"),
            IdleCompactionInterval = region.PositiveTime("idle-compaction-interval"),
            IdleLogEntries = (ulong)region.Count("idle-log-entries"),
            UndeterminedAfterTicks = Ticks(region, "undetermined-after", tick),
            LockWaitLimit = region.PositiveTime("max-lock-wait"),
            // In-memory locks are persisted in one entry, so together they must fit into it.
            MaxLockBytes = Math.Min(region.Size32("max-lock-memory", min: 0), maxEntry),
            LastingLockTicks = Ticks(region, "lasting-lock-time", tick),
            BusyBackoff = region.PositiveTime("busy-backoff"),
            Split = ReadSplit(region),
            // These take 512 KiB. The writes during one transaction should not fill them.
            ProposedWrites = new ProposedWrites(1 << 16),
        };
    }

    private static EtcdConfig ReadEtcd(SettingsSection pd)
    {
        var quota = pd.Size32("etcd.quota");
        return quota <= EtcdConfig.MaxQuotaBytes
            ? new EtcdConfig(quota, pd.Size32("etcd.history-size"))
            : throw pd.Invalid("etcd.quota", $"at most {EtcdConfig.MaxQuotaBytes >> 20} MiB");
    }

    private static TimestampOracleConfig ReadTimestamps(SettingsSection pd)
    {
        var drift = pd.Number("tso.clock-drift-bound");
        return new TimestampOracleConfig(
            pd.PositiveTime("tso.window"),
            pd.PositiveTime("tso.lease"),
            drift is >= 0 and < 1 ? drift : throw pd.Invalid("tso.clock-drift-bound", "at least 0 and less than 1"),
            pd.Count("tso.max-waiting")
        );
    }

    private static IReadOnlyList<StoreLabel> ReadLabels(SettingsSection config)
    {
        var labels = config.List("store.labels").Select(text => ParseLabel(config, text)).ToList();
        if (labels.DistinctBy(l => l.Key).Count() < labels.Count)
            throw config.Invalid(
                "store.labels",
                "a list without duplicate keys",
                string.Join(", ", labels.Select(l => l.Key))
            );
        return labels;
    }

    private static StoreLabel ParseLabel(SettingsSection config, string text) =>
        LabelForm().Match(text) is { Success: true } label
            ? new StoreLabel { Key = label.Groups[1].Value, Value = label.Groups[2].Value }
            : throw config.Invalid("store.labels", "of the form zone=z1, with only letters, digits and -_./", text);

    [GeneratedRegex(@"^([A-Za-z0-9][-A-Za-z0-9_./]*)=([-A-Za-z0-9_./]+)$")]
    private static partial Regex LabelForm();

    private static int Ticks(SettingsSection config, string key, TimeSpan tick) =>
        Math.Max(1, (int)(config.PositiveTime(key) / tick));

    private static double Ratio(SettingsSection config, string key) =>
        config.Number(key) is >= 0 and <= 1 ? config.Number(key) : throw config.Invalid(key, "a number from 0 to 1");
}

/// <param name="DataDirectory">Empty on a system without a store.</param>
public sealed record MetaSettings(MetaCallSettings Calls, string DataDirectory, TimeSpan MemberCheckInterval);

internal sealed record LinkSettings(int BatchBytes, int MaxWaiting, bool Compresses);

/// <param name="PassivateIdleAfter">Zero if idle entities are never stopped.</param>
public sealed record ShardingSettings(
    TimeSpan LeaderTimeout,
    TimeSpan RetryInterval,
    TimeSpan MoveTimeout,
    int MaxMoving,
    TimeSpan PassivateIdleAfter
);

internal sealed record GatewaySettings(
    int MaxRequests,
    long MaxRequestsBytes,
    int MaxRoutedRequests,
    int BatchResponseBytes,
    int MaxResponseBytes,
    TimeSpan DefaultDeadline,
    TimeSpan AttemptTimeout
)
{
    /// <summary>The limit of all responses that are being built or sent.</summary>
    public long MaxResponsesBytes { get; init; }

    /// <summary>The number of gateways.</summary>
    public int Shards { get; init; } = 1;
}
