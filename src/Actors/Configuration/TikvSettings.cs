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
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Storage;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Configuration;

/// <summary>The settings under <c>tikv</c>. reference.conf explains them, with their units and consequences.</summary>
internal sealed partial record TikvSettings
{
    /// <summary>The path of the options that only this project's tests and tools set.</summary>
    public const string InternalPath = "tikv.internal";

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

    /// <summary>Whether Raft messages to other sites are compressed.</summary>
    internal bool CompressesLinks { get; private init; }

    /// <summary>The peers' settings. The store fills in its id.</summary>
    internal PeerConfig Peer { get; private init; } = null!;

    internal SnapshotSettings Snapshot { get; private init; } = null!;

    internal GatewaySettings Gateway { get; private init; } = null!;

    internal RequestMonitorSettings RequestMonitor { get; private init; } = null!;

    internal TimeSpan MemberCheckInterval { get; private init; }

    /// <summary>
    /// Returns the embedded reference.conf of this and all lower layers. An actor system that runs a node needs it as a
    /// fallback.
    /// </summary>
    public static Config Reference() =>
        ConfigurationFactory
            .FromResource("TiKvActors.Actors.reference.conf", typeof(TikvSettings).Assembly)
            .WithFallback(StorageHocon.Reference())
            .WithFallback(RemotingDefaults.Reference())
            .WithFallback(ClusterSharding.DefaultConfig())
            // Akka adds these too late for its serializers to be registered.
            .WithFallback(ClusterSingleton.DefaultConfig())
            .WithFallback(DistributedPubSub.DefaultConfig());

    /// <exception cref="ConfigurationException">
    /// A value is missing or out of its range; the message names the key.
    /// </exception>
    public static TikvSettings From(Config system)
    {
        var config = Section(system);
        var pd = config.Section("pd");
        var store = config.Section("store");
        var region = config.Section("region");
        var internals = config.Section("internal");
        var tick = internals.PositiveTime("store.tick-interval");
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
                new PdConfig(
                    initialStores ?? PdSettings.AutoInitialStores,
                    apiVersion,
                    (uint)internals.Count("pd.id-window")
                )
                {
                    StoreDisconnectTime = pd.PositiveTime("store-disconnect-time"),
                    Scheduling = ReadScheduling(pd),
                    Schedulers = ReadSchedulers(pd),
                    SplitLimits = ReadSplit(region).Limits,
                    ChoosesSplitSize = ReadSplit(region).FollowsPd,
                    MaxReplicas = (uint)pd.Count("max-replicas"),
                    SplitsKeyspaces = pd.Switch("split-keyspaces"),
                    Gc = config.Switch("gc.enabled")
                        ? new GcPolicy(config.PositiveTime("gc.life-time"), config.PositiveTime("gc.run-interval"))
                        : null,
                },
                internals.Count("pd.snapshot-interval"),
                new TimestampOracleConfig(internals.PositiveTime("pd.tso.window"), pd.PositiveTime("tso.lease")),
                internals.PositiveTime("pd.restart-backoff")
            )
            {
                Etcd = ReadEtcd(pd),
            },
            Store = new StoreSettings(
                tick,
                store.PositiveTime("pd-heartbeat-interval"),
                store.PositiveTime("region-heartbeat-interval"),
                internals.PositiveTime("store.pd-retry-interval"),
                internals.PositiveTime("store.peer-restart-backoff"),
                internals.PositiveTime("store.engine-restart-backoff")
            )
            {
                Labels = ReadLabels(config),
                SafeTsInterval = store.PositiveTime("safe-ts-interval"),
                ElectionsPerTick = 32 * Environment.ProcessorCount,
                ApplyGatherTime = internals.TimeOrZero("store.apply-gather-time"),
            },
            LockCheckInterval = internals.PositiveTime("gc.lock-check-interval"),
            HandOverTimeout = internals.TimeOrZero("store.hand-over-timeout"),
            Disk = new DiskSettings(
                config.Size("disk.reserve"),
                internals.PositiveTime("disk.check-interval"),
                internals.PositiveTime("disk.reclaim-interval")
            ),
            CompressesLinks = config.Switch("link.compress"),
            Peer = ReadPeer(config, tick),
            Snapshot = ReadSnapshots(config),
            RequestMonitor = new RequestMonitorSettings(
                config.TimeOrZero("monitoring.slow-threshold"),
                Ratio(config, "monitoring.trace-sample-ratio")
            ),
            Gateway = new GatewaySettings(
                internals.Count("gateway.max-requests"),
                config.Size("gateway.max-requests-size", auto: budget.RequestBytes),
                internals.Count("gateway.max-routed-requests"),
                MaxActorResponseBytes(system),
                internals.PositiveTime("gateway.default-deadline"),
                internals.PositiveTime("gateway.attempt-timeout")
            )
            {
                MaxResponsesBytes = config.Size("gateway.max-responses-size", auto: budget.ResponseBytes),
            },
            MemberCheckInterval = internals.PositiveTime("meta.member-check-interval"),
        };
    }

    /// <summary>Returns the settings under <c>tikv</c>, with their defaults.</summary>
    public static SettingsSection Section(Config system) => new(system.WithFallback(Reference()), "tikv");

    /// <summary>Returns the size limit of a response in the actor protocol, which has to fit into a frame.</summary>
    public static int MaxActorResponseBytes(Config system)
    {
        var tcp = new SettingsSection(system.WithFallback(Reference()), "akka.remote.dot-netty.tcp");
        return tcp.Size32("maximum-frame-size") / 4 * 3;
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

    private static SplitSettings ReadSplit(SettingsSection region)
    {
        var limits = RegionLimits.Of(region.Size("split-size", auto: RegionLimits.Largest.Bytes));
        return new SplitSettings
        {
            Limits = region.IsAuto("split-keys") ? limits : limits with { Rows = region.Count("split-keys") },
            FollowsPd = region.IsAuto("split-size"),
            ReadsPerSecond = region.IsAuto("split-qps") ? null : region.Count("split-qps"),
            ReadBytesPerSecond = region.IsAuto("split-bytes") ? null : region.Size("split-bytes"),
            ScanTimePerSecond = region.IsAuto("split-scan-time") ? null : region.PositiveTime("split-scan-time"),
            // With fewer cores, the machine is busy before one actor is.
            PeerTimePerSecond = Environment.ProcessorCount >= 4 ? TimeSpan.FromMilliseconds(900) : null,
        };
    }

    private static SnapshotSettings ReadSnapshots(SettingsSection config)
    {
        var maxRate = config.Size("snapshot.max-rate", min: 0);
        return new SnapshotSettings(
            config.CountByCores("snapshot.max-receiving", coresForEach: 4, min: 2),
            config.PositiveTime("internal.snapshot.chunk-timeout"),
            MaxRate: maxRate == 0 ? int.MaxValue : maxRate,
            MinRate: config.Size("snapshot.min-rate", auto: Environment.ProcessorCount * (2L << 20))
        );
    }

    private static PeerConfig ReadPeer(SettingsSection config, TimeSpan tick)
    {
        var region = config.Section("region");
        var raft = config.Section("raft");
        var internals = config.Section("internal");
        var maxEntry = region.Size32("max-entry-size");
        var maxPending = Math.Max(32L << 20, 4L * maxEntry);
        return new PeerConfig
        {
            StoreId = 0,
            Raft = new RaftConfig
            {
                Id = 0,
                ElectionTimeoutTicks = raft.Count("election-timeout-ticks", min: 3),
                TickInterval = tick,
                MaxDeferredBytes = raft.Size32("max-deferred-size", min: 0),
                MaxCachedLogBytes = internals.Size32("raft.cached-log-size"),
                // The configured limit applies to keys and values. Leave room for their encoding and for the command
                // around them.
                MaxEntryBytes = maxEntry + (maxEntry / 8) + Protocol.RequestLimits.MaxEntryOverheadBytes,
                MaxPendingBytes = 2L * maxPending,
            },
            // This counts encoded keys. The length of the user's own keys and values has been checked before.
            MaxEntryBytes = maxEntry + Protocol.RequestLimits.MaxEntryOverheadBytes,
            MaxPendingRequests = internals.Count("region.max-pending-requests"),
            MaxPendingBytes = maxPending,
            LogCompactionThresholdBytes = internals.Size32("region.log-compaction-threshold"),
            LogLimitBytes = region.Size("log-limit", auto: 8 << 20),
            // A longer log takes more time to replay than a snapshot takes to send.
            LogLimitRatio = region.IsAuto("log-limit") ? 0.25 : 0,
            CatchUpLogLimitBytes = internals.Size32("region.catch-up-log-limit"),
            IdleCompactionInterval = internals.PositiveTime("region.idle-compaction-interval"),
            IdleLogEntries = (ulong)internals.Count("region.idle-log-entries"),
            LockWaitLimit = region.PositiveTime("max-lock-wait"),
            // In-memory locks are persisted in one entry, so together they must fit into it.
            MaxLockBytes = Math.Min(region.Size32("max-lock-memory", min: 0), maxEntry),
            LastingLockTicks = Math.Max(1, (int)(internals.PositiveTime("region.lasting-lock-time") / tick)),
            Split = ReadSplit(region),
        };
    }

    private static EtcdConfig ReadEtcd(SettingsSection pd)
    {
        var quota = pd.Size32("etcd.quota");
        return quota <= EtcdConfig.MaxQuotaBytes
            ? new EtcdConfig(quota, pd.Size32("etcd.history-size"))
            : throw pd.Invalid("etcd.quota", $"at most {EtcdConfig.MaxQuotaBytes >> 20} MiB");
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

    private static double Ratio(SettingsSection config, string key) =>
        config.Number(key) is >= 0 and <= 1 ? config.Number(key) : throw config.Invalid(key, "a number from 0 to 1");
}

internal sealed record GatewaySettings(
    int MaxRequests,
    long MaxRequestsBytes,
    int MaxRoutedRequests,
    int MaxResponseBytes,
    TimeSpan DefaultDeadline,
    TimeSpan AttemptTimeout
)
{
    /// <summary>The maximum total size of the responses in one batch response.</summary>
    public const int BatchResponseBytes = 1 << 20;

    /// <summary>The limit of all responses that are being built or sent.</summary>
    public long MaxResponsesBytes { get; init; }

    /// <summary>The number of gateways.</summary>
    public int Shards { get; } = Math.Max(1, Environment.ProcessorCount / 4);
}
