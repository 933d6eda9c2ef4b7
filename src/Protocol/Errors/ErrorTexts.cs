namespace TiKvActors.Protocol.Errors;

/// <summary>Strings that identify errors that have no field in the wire protocol.</summary>
internal static class ErrorTexts
{
    public const string ClusterIdMismatch = "mismatch cluster id";
    public const string PessimisticLockNotFound = "PessimisticLockNotFound";
    public const string PessimisticLockRolledBack = "PessimisticLockRolledBack";

    /// <summary>The beginning of a problem in a node's report.</summary>
    public const string NotClusterMember = "the node is not a member of the cluster";
}
