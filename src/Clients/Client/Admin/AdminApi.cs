using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Admin;

/// <summary>
/// The administrative operations for applications. <c>tkv ctl</c> has the rest. A change that PD does not confirm in
/// time fails with an <see cref="UndeterminedException"/>; <see cref="TikvClient"/> describes the other errors. Most
/// calls work only with TiKvActors, because TiKV's PD has no gRPC method for them. Thread-safe.
/// </summary>
public sealed class AdminApi
{
    private readonly ClusterConnection _cluster;

    internal AdminApi(ClusterConnection cluster) => _cluster = cluster;

    /// <summary>Creates, lists and disables keyspaces.</summary>
    public KeyspaceApi Keyspaces => new(_cluster);

    /// <summary>Manages the grants of users, and the limits of keyspaces.</summary>
    public AccessApi Access => new(_cluster);

    /// <summary>Manages the schedules by which PD takes backups.</summary>
    public BackupScheduleApi BackupSchedules => new(_cluster);

    /// <summary>Manages the log backup tasks, which write log backups.</summary>
    public LogBackupApi LogBackups => new(_cluster);

    /// <summary>Spreads the cluster or a keyspace over sites.</summary>
    public SiteApi Sites => new(this);

    /// <summary>Protects old versions from GC.</summary>
    public GcApi Gc => new(_cluster);

    // The command line, the console and backups use these. They return the protocol's messages, and throw a
    // ServerErrorException with the reason if the cluster refuses.
    internal RegionApi Regions => new(_cluster, Boundaries);
    internal RegionKeyConverter Boundaries => new(_cluster);
    internal StoreApi Stores => new(_cluster);
    internal SchedulingApi Scheduling => new(_cluster);
    internal PlacementRuleApi Rules => new(_cluster, Boundaries);
    internal NodeApi Nodes => new(_cluster);
    internal MemberApi Members => new(_cluster);
    internal MvccApi Mvcc => new(_cluster);
    internal MonitoringApi Monitoring => new(_cluster);

    // Known once the client has connected.
    internal ulong ClusterId => _cluster.Pd.ClusterId;
    internal APIVersion ApiVersion => _cluster.Keys.ApiVersion;
    internal bool IsApiVersionAssumed => _cluster.Pd.IsTikv && _cluster.Environment.Options.ApiVersion is null;
    internal KeyKind KeyKind => _cluster.KeyKind;

    /// <summary>Splits regions at the given keys, for example to spread an expected load.</summary>
    /// <param name="keys">Keys of the client's keyspace, in any order.</param>
    /// <param name="raw">Whether the keys are raw. Otherwise they are transactional.</param>
    /// <exception cref="InvalidRequestException">A key is empty or too long.</exception>
    /// <exception cref="UndeterminedException">Responses were lost: some regions may have been split.</exception>
    public Task PreSplitAsync(IReadOnlyList<TikvBytes> keys, bool raw, CancellationToken cancellationToken = default) =>
        Regions.SplitAsync(keys, raw ? KeyKind.Raw : KeyKind.Transactional, cancellationToken);

    /// <summary>
    /// Returns a timestamp from PD. It is greater than every timestamp that PD has given to any client before this
    /// call. Concurrent calls share requests.
    /// </summary>
    /// <returns>The upper bits are the Unix milliseconds; the lower 18 bits are a counter.</returns>
    public Task<ulong> GetTimestampAsync(CancellationToken cancellationToken = default) =>
        GetTimestampsAsync(1, cancellationToken);

    /// <summary>Returns several consecutive timestamps. See <see cref="GetTimestampAsync"/>.</summary>
    /// <param name="count">How many timestamps to return: 1 to 262,144.</param>
    /// <returns>The first timestamp. Each of the following ones is greater by 1.</returns>
    /// <exception cref="ArgumentOutOfRangeException"/>
    public Task<ulong> GetTimestampsAsync(int count, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, TimestampLayout.LogicalCount);
        return _cluster.GetTimestampsAsync(count, cancellationToken);
    }
}
