using Microsoft.AspNetCore.Http;
using TiKvActors.Client;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Management;

/// <summary>
/// The database as a <see cref="ManagementHandler"/> reaches it: through the node of its process, or through a client.
/// Thread-safe.
/// </summary>
internal interface IManagedDatabase
{
    /// <summary>The node of this process; null if it has none.</summary>
    TikvNode? Node { get; }

    /// <summary>Returns the options of the console's clients.</summary>
    TikvClientOptions GetClientOptions();

    /// <returns>Whether this process can serve, and the details as JSON.</returns>
    Task<(bool IsReady, string Json)> CheckReadinessAsync();

    Task<ClusterStateResponse> ListMembersAsync(CancellationToken cancellation);

    /// <returns>Why the change was refused; empty if it has started.</returns>
    Task<string> ChangeMemberAsync(ClusterChangeRequest request);

    /// <summary>Adds an action to the audit log.</summary>
    void RecordChange(HttpContext http, string action, string outcome);

    /// <summary>Logs an error that is a bug of the console.</summary>
    void ReportBug(Exception bug);
}
