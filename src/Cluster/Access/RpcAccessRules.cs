using System.Collections.Frozen;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Cluster.Access;

/// <summary>The level of access that a call needs, and whether the audit log records the call as a change.</summary>
internal readonly record struct RpcAccessRule(AccessLevel AccessLevel, bool IsAudited = false);

/// <summary>
/// The rules for gRPC methods. Requests to regions are not listed here, but in <see cref="KvAccessRule"/>.
/// </summary>
internal static class RpcAccessRules
{
    private const string Pd = "pdpb.PD";
    private const string Administration = "tikvactors.Administration";
    private const string Keyspace = "keyspacepb.Keyspace";
    private const string ResourceManager = "resource_manager.ResourceManager";

    private static readonly RpcAccessRule _user = new(AccessLevel.User);
    private static readonly RpcAccessRule _monitor = new(AccessLevel.Monitor);
    private static readonly RpcAccessRule _change = new(AccessLevel.Admin, IsAudited: true);

    /// <summary>The rule for calls that change nothing, or that programs such as TiDB make all the time.</summary>
    private static readonly RpcAccessRule _admin = new(AccessLevel.Admin);

    private static readonly FrozenDictionary<string, RpcAccessRule> _all = (
        (IEnumerable<KeyValuePair<string, RpcAccessRule>>)
            [
                // Each request in these streams is checked on its own.
                .. Rules(new(AccessLevel.Anyone), "tikvpb.Tikv", "BatchCommands"),
                .. Rules(new(AccessLevel.Anyone), "cdcpb.ChangeData", "EventFeed", "EventFeedV2"),
                // What every client needs: timestamps, routing, its keyspace and the safe point. UserGcBarriers
                // confines the calls for barriers.
                .. Rules(
                    _user,
                    Pd,
                    "GetClusterInfo",
                    "GetMembers",
                    "Tso",
                    "GetMinTS",
                    "IsBootstrapped",
                    "GetClusterConfig",
                    "GetStore",
                    "GetAllStores",
                    "GetRegion",
                    "GetPrevRegion",
                    "GetRegionByID",
                    "QueryRegion",
                    "ScanRegions",
                    "BatchScanRegions",
                    "GetGCSafePoint",
                    "GetGCState",
                    "SetGCBarrier",
                    "DeleteGCBarrier",
                    "UpdateServiceGCSafePoint",
                    "GetExternalTimestamp",
                    "LoadGlobalConfig",
                    "WatchGlobalConfig"
                ),
                .. Rules(_user, Keyspace, "LoadKeyspace", "GetAllKeyspaces"),
                .. Rules(_user, Administration, "GetClusterIdentity", "GetTimeline"),
                .. Rules(_user, "tikvpb.Tikv", "GetStoreSafeTS"),
                .. Rules(_user, "etcdserverpb.Cluster", "MemberList"),
                .. Rules(_user, "meta_storagepb.MetaStorage", "Get", "Watch"),
                .. Rules(_user, ResourceManager, "ListResourceGroups", "GetResourceGroup", "AcquireTokenBuckets"),
                .. Rules(_monitor, Pd, "GetOperator", "GetAllKeyspacesGCStates"),
                .. Rules(
                    _monitor,
                    Administration,
                    "GetStoreStatus",
                    "ListRegions",
                    "CheckRegions",
                    "ExplainRegion",
                    "ListOperators",
                    "ListSchedulers",
                    "GetSettings",
                    "ListPlacementRules",
                    "ListImports",
                    "ListBackupSchedules",
                    "ListLogBackups",
                    "GetAccess",
                    "GetStoreStatistics",
                    "GetClusterState",
                    "CheckSafeToStop",
                    "GetClusterReport",
                    "GetHeatMap"
                ),
                // BackupAccessAudit records these calls.
                .. Rules(_admin, "tikvactors.BackupWorker", "ProbeLocation", "RunChunk"),
                .. Rules(_admin, Pd, "AllocID"),
                .. Rules(_admin, Administration, "VerifyRegion", "AdvanceImport"),
                .. Rules(_admin, "tikvpb.Tikv", "CheckLeader"),
                .. Rules(
                    _admin,
                    "import_sstpb.ImportSST",
                    "SwitchMode",
                    "Write",
                    "Ingest",
                    "MultiIngest",
                    "DuplicateDetect"
                ),
                .. Rules(_admin, "etcdserverpb.KV", "Range", "Put", "DeleteRange", "Txn", "Compact"),
                .. Rules(
                    _admin,
                    "etcdserverpb.Lease",
                    "LeaseGrant",
                    "LeaseRevoke",
                    "LeaseKeepAlive",
                    "LeaseTimeToLive",
                    "LeaseLeases"
                ),
                .. Rules(_admin, "etcdserverpb.Watch", "Watch"),
                .. Rules(_admin, ResourceManager, "AddResourceGroup", "ModifyResourceGroup", "DeleteResourceGroup"),
                .. Rules(
                    _change,
                    Pd,
                    "ScatterRegion",
                    "SplitRegions",
                    "SplitAndScatterRegions",
                    "UpdateGCSafePoint",
                    "AdvanceTxnSafePoint",
                    "AdvanceGCSafePoint"
                ),
                .. Rules(_change, Keyspace, "UpdateKeyspaceState"),
                .. Rules(
                    _change,
                    Administration,
                    "RemoveStore",
                    "CancelStoreRemoval",
                    "RecoverRegions",
                    "CreateKeyspace",
                    "ReplaceReplicas",
                    "AddOperator",
                    "CancelOperator",
                    "ChangeScheduler",
                    "ChangeSetting",
                    "ChangePlacementRule",
                    "BeginImport",
                    "EndImport",
                    "RaiseTimestamps",
                    "AddBackupSchedule",
                    "ChangeBackupSchedule",
                    "CreateLogBackup",
                    "ChangeLogBackup",
                    "ChangeAccess",
                    "CompactStore",
                    "ChangeMembers",
                    "ChangeCluster",
                    "HoldClusterVersion",
                    "SetLogLevel"
                ),
            ]
    ).ToFrozenDictionary();

    /// <param name="method">The path of the call, such as <c>/pdpb.PD/Tso</c>.</param>
    /// <param name="request">Null for a stream.</param>
    /// <returns>A rule that admits only nodes if the method is not classified.</returns>
    public static RpcAccessRule Of(string method, object? request) =>
        request switch
        {
            MetaMembersRequest { List: not null } => _monitor,
            GetTimelineRequest { Marks: true } => _admin,
            RemoveStoreRequest { CheckOnly: true }
            or AddOperatorRequest { CheckOnly: true }
            or ChangeAccessRequest { CheckOnly: true } => _admin,
            RangeRequest range when EtcdSafePointKey.IsReadBy(range) => _user,
            PutRequest put when EtcdSafePointKey.IsWrittenBy(put) => _change,
            _ => _all.GetValueOrDefault(method),
        };

    private static IEnumerable<KeyValuePair<string, RpcAccessRule>> Rules(
        RpcAccessRule rule,
        string service,
        params string[] methods
    ) => methods.Select(method => KeyValuePair.Create($"/{service}/{method}", rule));
}
