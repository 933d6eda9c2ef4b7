using System.Globalization;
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

    public required bool PdEnabled { get; init; }

    public required bool StoreEnabled { get; init; }

    /// <summary>host:port of the actor protocol.</summary>
    public required string PdEndpoint { get; init; }

    public required int InitialStores { get; init; }

    /// <summary>Null for the mode with which the cluster was created; a new cluster gets v2.</summary>
    public required APIVersion? ApiVersion { get; init; }

    public required StorageSettings Storage { get; init; }

    /// <summary>The node's memory and file descriptors.</summary>
    public ResourceBudget Budget { get; private init; } = null!;

    internal FeedSettings Feeds { get; private init; } = null!;

    internal PdSettings Pd { get; private init; } = null!;

    internal StoreSettings Store { get; private init; } = null!;

    internal CollectorSettings Collector { get; private init; } = null!;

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

    /// <exception cref="ArgumentException">
    /// A value is missing or out of its range; the message names the key.
    /// </exception>
    public static TikvSettings From(Config system)
    {
        var config = system.WithFallback(Reference()).GetConfig("tikv");
        var pd = config.GetConfig("pd");
        var store = config.GetConfig("store");
        var raft = config.GetConfig("raft");
        var region = config.GetConfig("region");
        var tick = Positive(store, "tick-interval");
        var meta = ReadMeta(system);
        var budget = ResourceBudget.From(system);
        if (pd.ReadBoolean("enabled") && meta.Members.Count == 0)
            throw new ArgumentException(
                "tikv.meta.members is empty: a node that runs PD needs a meta group, of which it can be the only member"
            );
        APIVersion? apiVersion = pd.GetString("api-version") is { Length: > 0 } mode ? ParseApiVersion(mode) : null;
        var directory = config.GetString("data-directory");
        if (directory.Length == 0 && config.ReadBoolean("store.enabled"))
            throw new ArgumentException("tikv.data-directory is not set: a node needs a directory for its store");
        return new TikvSettings
        {
            DataDirectory = directory,
            PdEnabled = pd.ReadBoolean("enabled"),
            StoreEnabled = config.ReadBoolean("store.enabled"),
            PdEndpoint = NetworkAddress.Normalize(pd.GetString("endpoint")),
            InitialStores = Count(pd, "initial-stores"),
            ApiVersion = apiVersion,
            Storage = StorageSettings.From(system, budget),
            Budget = budget,
            Feeds = new FeedSettings(SizeOrAuto(config, "store.max-feeds-size", budget.FeedBytes)),
            Pd = new PdSettings(
                new PdConfig(Count(pd, "initial-stores"), apiVersion, (uint)Count(pd, "id-window"))
                {
                    StoreDisconnectTime = Positive(pd, "store-disconnect-time"),
                    Scheduling = ReadScheduling(pd),
                    Schedulers = ReadSchedulers(pd),
                    SplitBytes = ReadSplit(region).Bytes,
                    SplitRows = ReadSplit(region).Rows,
                    SplitsKeyspaces = pd.ReadBoolean("split-keyspaces"),
                    Gc = config.ReadBoolean("gc.enabled")
                        ? new GcPolicy(Positive(config, "gc.life-time"), Positive(config, "gc.run-interval"))
                        : null,
                },
                Count(pd, "snapshot-interval"),
                ReadTimestamps(pd),
                Positive(pd, "release-timeout"),
                Positive(pd, "restart-backoff"),
                Positive(pd, "restart-backoff-max")
            )
            {
                ScheduleInterval = Positive(pd, "schedule-interval"),
                Etcd = ReadEtcd(pd),
            },
            Store = new StoreSettings(
                tick,
                Positive(store, "pd-heartbeat-interval"),
                Positive(store, "region-heartbeat-interval"),
                Positive(store, "pd-retry-interval"),
                Count(store, "appliers"),
                Bytes(store, "apply-batch-size"),
                Count(store, "point-readers"),
                Count(store, "scan-readers"),
                Positive(store, "peer-restart-backoff"),
                Positive(store, "peer-restart-backoff-max"),
                Positive(store, "engine-restart-backoff")
            )
            {
                Labels = ReadLabels(config),
                HibernateCheckInterval = Positive(region, "hibernate-check-interval"),
                SafeTsInterval = Positive(store, "safe-ts-interval"),
                ApplyGatherTime = NotNegative(store, "apply-gather-time"),
            },
            Collector = new CollectorSettings(
                Count(config, "gc.records-per-second"),
                Positive(config, "gc.lock-check-interval")
            ),
            HandOverTimeout = NotNegative(store, "hand-over-timeout"),
            Disk = new DiskSettings(
                config.ReadByteSize("disk.reserve") is { } reserve and > 0
                    ? reserve
                    : throw Invalid("disk.reserve", config.GetString("disk.reserve"), "a positive size"),
                Positive(config, "disk.check-interval"),
                Positive(config, "disk.reclaim-interval")
            ),
            Link = new LinkSettings(
                Bytes(config, "link.batch-size"),
                Count(config, "link.max-waiting"),
                config.ReadBoolean("link.compress")
            ),
            Peer = ReadPeer(region, raft, tick) with { LockMemory = new MemoryQuota(budget.LockBytes) },
            Snapshot = new SnapshotSettings(
                Count(config, "snapshot.max-receiving"),
                Positive(config, "snapshot.chunk-timeout"),
                ReadSnapshotRate(config)
            ),
            RequestMonitor = new RequestMonitorSettings(
                NotNegative(config, "monitoring.slow-threshold"),
                Ratio(config, "monitoring.trace-sample-ratio")
            ),
            Gateway = new GatewaySettings(
                Count(config, "gateway.max-requests"),
                SizeOrAuto(config, "gateway.max-requests-size", budget.RequestBytes),
                Count(config, "gateway.max-routed-requests"),
                Bytes(config, "gateway.batch-response-size"),
                Bytes(config, "gateway.max-response-size"),
                Positive(config, "gateway.default-deadline"),
                Positive(config, "gateway.attempt-timeout")
            )
            {
                MaxResponsesBytes = SizeOrAuto(config, "gateway.max-responses-size", budget.ResponseBytes),
            },
            Meta = meta,
        };
    }

    /// <summary>Reads only <c>tikv.meta</c>, for a system that may have no store.</summary>
    /// <exception cref="ArgumentException">A value is out of its range; the message names the key.</exception>
    internal static MetaSettings ReadMeta(Config system)
    {
        var config = system.WithFallback(Reference()).GetConfig("tikv");
        var calls = new MetaCallSettings(
            Positive(config, "meta.call-deadline"),
            Positive(config, "meta.attempt-timeout"),
            Positive(config, "meta.retry-backoff")
        );
        return new MetaSettings(
            ReadMembers(config),
            calls,
            config.GetString("data-directory"),
            Positive(config, "meta.member-check-interval")
        );
    }

    /// <summary>Reads only <c>tikv.cluster</c>.</summary>
    /// <exception cref="ArgumentException">A value is out of its range; the message names the key.</exception>
    internal static FormationSettings ReadCluster(Config system)
    {
        var config = system.WithFallback(Reference()).GetConfig("tikv");
        return new FormationSettings(
            Positive(config, "cluster.retry-interval"),
            Positive(config, "cluster.check-interval"),
            Positive(config, "cluster.answer-timeout"),
            Positive(config, "cluster.join-timeout"),
            Positive(config, "cluster.forgotten-timeout"),
            Positive(config, "cluster.quarantine-timeout")
        );
    }

    /// <summary>Reads only <c>tikv.sharding</c>, for a system that may have no store.</summary>
    /// <exception cref="ArgumentException">A value is out of its range; the message names the key.</exception>
    internal static ShardingSettings ReadSharding(Config system)
    {
        var config = system.WithFallback(Reference()).GetConfig("tikv");
        return new ShardingSettings(
            Positive(config, "sharding.leader-timeout"),
            Positive(config, "sharding.retry-interval"),
            Positive(config, "sharding.move-timeout"),
            Count(config, "sharding.max-moving"),
            NotNegative(config, "sharding.passivate-idle-after")
        );
    }

    /// <exception cref="ArgumentException">The text is none of the three modes.</exception>
    public static APIVersion ParseApiVersion(string text) =>
        text switch
        {
            "v2" => APIVersion.V2,
            "v1" => APIVersion.V1,
            "v1ttl" => APIVersion.V1Ttl,
            _ => throw new ArgumentException(
                $"tikv.pd.api-version = \"{text}\" is unknown: it must be v2, v1 or v1ttl"
            ),
        };

    private static SchedulingConfig ReadScheduling(Config pd)
    {
        var scheduling = new SchedulingConfig
        {
            LeaderScheduleLimit = pd.ReadInt("leader-schedule-limit"),
            RegionScheduleLimit = pd.ReadInt("region-schedule-limit"),
            ReplicaScheduleLimit = pd.ReadInt("replica-schedule-limit"),
            HotRegionScheduleLimit = pd.ReadInt("hot-region-schedule-limit"),
            MergeScheduleLimit = pd.ReadInt("merge-schedule-limit"),
            MaxMergeRegionSize = NotNegativeBytes(pd, "max-merge-region-size"),
            MaxMergeRegionKeys = pd.ReadInt("max-merge-region-keys"),
            SplitMergeInterval = NotNegative(pd, "split-merge-interval"),
            StoreLimit = pd.GetDouble("store-limit"),
            MaxStoreDownTime = Positive(pd, "max-store-down-time"),
            LocationLabels = [.. pd.GetStringList("location-labels")],
            IsolationLevel = pd.GetString("isolation-level"),
            LowSpaceRatio = pd.GetDouble("low-space-ratio"),
            VerifyInterval = NotNegative(pd, "verify-interval"),
            RemoveExtraReplica = pd.ReadBoolean("remove-extra-replica"),
        };
        try
        {
            return SchedulingSettings.Check(scheduling, Positive(pd, "store-disconnect-time"));
        }
        catch (ArgumentException e)
        {
            throw new ArgumentException($"tikv.pd: {e.Message}", e);
        }
    }

    private static IReadOnlyList<string> ReadSchedulers(Config pd)
    {
        var names = pd.GetStringList("schedulers");
        var unknown = names.FirstOrDefault(n => !SchedulerTable.Initial.Contains(n));
        return unknown is null
            ? [.. names]
            : throw new ArgumentException(
                $"tikv.pd.schedulers has {unknown}: use {string.Join(", ", SchedulerTable.Initial)}"
            );
    }

    private static SplitSettings ReadSplit(Config region) =>
        new()
        {
            Bytes = Bytes(region, "split-size"),
            Rows = Count(region, "split-keys"),
            ReadsPerSecond = Count(region, "split-qps"),
            ReadBytesPerSecond = Bytes(region, "split-bytes"),
            ScanTimePerSecond = Positive(region, "split-scan-time"),
        };

    /// <summary>
    /// Snapshots delay clients mostly by the CPU time that they take, so the default depends on the number of cores
    /// (bench/README.md).
    /// </summary>
    private static int ReadSnapshotRate(Config config) =>
        NotNegativeBytes(config, "snapshot.max-rate") is > 0 and var rate
            ? rate
            : Environment.ProcessorCount * (2 << 20);

    private static PeerConfig ReadPeer(Config region, Config raft, TimeSpan tick)
    {
        var maxEntry = Bytes(region, "max-entry-size");
        return new PeerConfig
        {
            StoreId = 0,
            Raft = new RaftConfig
            {
                Id = 0,
                ElectionTimeoutTicks = Count(raft, "election-timeout-ticks"),
                HeartbeatTicks = Count(raft, "heartbeat-ticks"),
                TickInterval = tick,
                ClockDriftBound = raft.GetDouble("clock-drift-bound"),
                MaxMessageBytes = Bytes(raft, "max-message-size"),
                MaxInflightMessages = Count(raft, "max-inflight-messages"),
                MaxInflightBytes = Bytes(raft, "max-inflight-size"),
                MaxDeferredBytes = NotNegativeBytes(raft, "max-deferred-size"),
                MaxCachedLogBytes = Bytes(raft, "cached-log-size"),
                // The configured limit applies to keys and values. Leave room for their encoding and for the command
                // around them.
                MaxEntryBytes = maxEntry + (maxEntry / 8) + Protocol.RequestLimits.MaxEntryOverheadBytes,
                MaxPendingBytes = 2L * Bytes(region, "max-pending-size"),
            },
            // This counts encoded keys. The length of the user's own keys and values has been checked before.
            MaxEntryBytes = maxEntry + Protocol.RequestLimits.MaxEntryOverheadBytes,
            MaxPendingRequests = Count(region, "max-pending-requests"),
            MaxPendingBytes = Bytes(region, "max-pending-size"),
            MaxProposalBytes = Bytes(region, "max-proposal-size"),
            LogCompactionThresholdBytes = Bytes(region, "log-compaction-threshold"),
            LogLimitBytes = Bytes(region, "log-limit"),
            CatchUpLogLimitBytes = Bytes(region, "catch-up-log-limit"),
            IdleCompactionTicks = Ticks(region, "idle-compaction-interval", tick),
            IdleLogEntries = (ulong)Count(region, "idle-log-entries"),
            UndeterminedAfterTicks = Ticks(region, "undetermined-after", tick),
            HibernateAfterTicks =
                NotNegative(region, "hibernate-after") > TimeSpan.Zero ? Ticks(region, "hibernate-after", tick) : 0,
            LockWaitLimit = Positive(region, "max-lock-wait"),
            // In-memory locks are persisted in one entry, so together they must fit into it.
            MaxLockBytes = Math.Min(NotNegativeBytes(region, "max-lock-memory"), maxEntry),
            LastingLockTicks = Ticks(region, "lasting-lock-time", tick),
            BusyBackoff = Positive(region, "busy-backoff"),
            Split = ReadSplit(region),
            // These take 512 KiB. The writes during one transaction should not fill them.
            ProposedWrites = new ProposedWrites(1 << 16),
        };
    }

    private static EtcdConfig ReadEtcd(Config pd)
    {
        var quota = Bytes(pd, "etcd.quota");
        return quota <= EtcdConfig.MaxQuotaBytes
            ? new EtcdConfig(quota, Bytes(pd, "etcd.history-size"))
            : throw Invalid("etcd.quota", pd.GetString("etcd.quota"), $"at most {EtcdConfig.MaxQuotaBytes >> 20} MiB");
    }

    private static TimestampOracleConfig ReadTimestamps(Config pd)
    {
        var drift = pd.GetDouble("tso.clock-drift-bound");
        return new TimestampOracleConfig(
            Positive(pd, "tso.window"),
            Positive(pd, "tso.lease"),
            drift is >= 0 and < 1
                ? drift
                : throw Invalid("pd.tso.clock-drift-bound", drift, "at least 0 and less than 1"),
            Count(pd, "tso.max-waiting")
        );
    }

    private static IReadOnlyList<MetaMember> ReadMembers(Config config)
    {
        var members = config.GetStringList("meta.members").Select(ParseMember).ToList();
        if (
            members.DistinctBy(m => m.Id).Count() < members.Count
            || members.DistinctBy(m => m.Address).Count() < members.Count
        )
            throw Invalid("meta.members", string.Join(", ", members), "a list without duplicate ids and addresses");
        return members;
    }

    private static MetaMember ParseMember(string text)
    {
        var at = text.IndexOf('@', StringComparison.Ordinal);
        if (
            at < 1
            || at + 1 == text.Length
            || !ulong.TryParse(text.AsSpan(0, at), NumberStyles.None, CultureInfo.InvariantCulture, out var id)
            || id == 0
        )
        {
            throw Invalid("meta.members", text, "of the form 1@host:port, with an id above 0");
        }

        return new MetaMember { Id = id, Address = NetworkAddress.Normalize(text[(at + 1)..]) };
    }

    private static IReadOnlyList<StoreLabel> ReadLabels(Config config)
    {
        var labels = config.GetStringList("store.labels").Select(ParseLabel).ToList();
        if (labels.DistinctBy(l => l.Key).Count() < labels.Count)
            throw Invalid(
                "store.labels",
                string.Join(", ", labels.Select(l => l.Key)),
                "a list without duplicate keys"
            );
        return labels;
    }

    private static StoreLabel ParseLabel(string text) =>
        LabelForm().Match(text) is { Success: true } label
            ? new StoreLabel { Key = label.Groups[1].Value, Value = label.Groups[2].Value }
            : throw Invalid("store.labels", text, "of the form zone=z1, with only letters, digits and -_./");

    [GeneratedRegex(@"^([A-Za-z0-9][-A-Za-z0-9_./]*)=([-A-Za-z0-9_./]+)$")]
    private static partial Regex LabelForm();

    private static int Ticks(Config config, string key, TimeSpan tick) =>
        Math.Max(1, (int)(Positive(config, key) / tick));

    private static int Count(Config config, string key)
    {
        var count = config.ReadInt(key);
        return count > 0 ? count : throw Invalid(key, count, "positive");
    }

    private static double Ratio(Config config, string key) =>
        double.TryParse(config.GetString(key), NumberStyles.Float, CultureInfo.InvariantCulture, out var ratio)
        && ratio is >= 0 and <= 1
            ? ratio
            : throw Invalid(key, config.GetString(key), "a number from 0 to 1");

    private static int Bytes(Config config, string key) =>
        config.ReadByteSize(key) is { } bytes and > 0 and <= int.MaxValue
            ? (int)bytes
            : throw Invalid(key, config.GetString(key), "a positive size below 2 GiB");

    private static long SizeOrAuto(Config config, string key, long auto)
    {
        if (config.IsAuto(key))
            return auto;
        if (config.ReadByteSize(key) is { } bytes and > 0)
            return bytes;
        throw Invalid(key, config.GetString(key), "auto, or a positive size");
    }

    private static int NotNegativeBytes(Config config, string key) =>
        config.ReadByteSize(key) is { } bytes and >= 0 and <= int.MaxValue
            ? (int)bytes
            : throw Invalid(key, config.GetString(key), "a size below 2 GiB");

    private static TimeSpan Positive(Config config, string key)
    {
        var time = config.ReadTimeSpan(key);
        return time > TimeSpan.Zero ? time : throw Invalid(key, time, "positive");
    }

    private static TimeSpan NotNegative(Config config, string key)
    {
        var time = config.ReadTimeSpan(key);
        return time >= TimeSpan.Zero ? time : throw Invalid(key, time, "a time, or 0");
    }

    private static ArgumentException Invalid(string key, object value, string allowed) =>
        new($"tikv: {key} = {value} is not allowed, it must be {allowed}");
}

/// <param name="Members">
/// The members of the meta group when it was created, with their addresses. For a node that is to be added: itself, and
/// some members that it asks. Empty if the node doesn't use the group.
/// </param>
/// <param name="DataDirectory">Empty on a system without a store.</param>
internal sealed record MetaSettings(
    IReadOnlyList<MetaMember> Members,
    MetaCallSettings Calls,
    string DataDirectory,
    TimeSpan MemberCheckInterval
);

internal sealed record LinkSettings(int BatchBytes, int MaxWaiting, bool Compresses);

/// <param name="PassivateIdleAfter">Zero if idle entities are never stopped.</param>
internal sealed record ShardingSettings(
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
}
