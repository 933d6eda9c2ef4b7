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
    private readonly ClusterConnection _connection;

    internal AdminApi(ClusterConnection connection) => _connection = connection;

    /// <summary>Creates, lists and disables keyspaces.</summary>
    public KeyspaceApi Keyspaces => new(_connection);

    /// <summary>Manages the grants of users, and the limits of keyspaces.</summary>
    public AccessApi Access => new(_connection);

    /// <summary>Manages the schedules by which PD takes backups.</summary>
    public BackupScheduleApi BackupSchedules => new(_connection);

    /// <summary>Manages the log backup tasks, which write log backups.</summary>
    public LogBackupApi LogBackups => new(_connection);

    /// <summary>Spreads the cluster or a keyspace over sites.</summary>
    public SiteApi Sites => new(this);

    /// <summary>Protects old versions from GC.</summary>
    public GcApi Gc => new(_connection);

    // The command line, the console and backups use these. They return the protocol's messages, and throw a
    // ServerErrorException with the reason if the cluster refuses.
    internal RegionApi Regions => new(_connection, Boundaries);
    internal RegionKeyConverter Boundaries => new(_connection);
    internal StoreApi Stores => new(_connection);
    internal SchedulingApi Scheduling => new(_connection);
    internal PlacementRuleApi Rules => new(_connection, Boundaries);
    internal NodeApi Nodes => new(_connection);
    internal MemberApi Members => new(_connection);
    internal MvccApi Mvcc => new(_connection);
    internal MonitoringApi Monitoring => new(_connection);

    // Known once the client has connected.
    internal ulong ClusterId => _connection.Pd.ClusterId;
    internal APIVersion ApiVersion => _connection.Keys.ApiVersion;
    internal bool IsApiVersionAssumed => _connection.Pd.IsTikv && _connection.Environment.Options.ApiVersion is null;
    internal KeyKind KeyKind => _connection.KeyKind;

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
        return _connection.GetTimestampsAsync(count, cancellationToken);
    }
}
