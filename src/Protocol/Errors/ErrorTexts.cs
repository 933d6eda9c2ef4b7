namespace TiKvActors.Protocol.Errors;

/// <summary>Texts by which errors are recognized, because their messages on the wire have no field for them.</summary>
internal static class ErrorTexts
{
    public const string ClusterIdMismatch = "mismatch cluster id";
    public const string PessimisticLockNotFound = "PessimisticLockNotFound";
    public const string PessimisticLockRolledBack = "PessimisticLockRolledBack";

    /// <summary>The beginning of a problem in a node's report.</summary>
    public const string NotClusterMember = "the node is not a member of the cluster";
}
