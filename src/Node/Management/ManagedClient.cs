using System.Text.Json;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Node.Access;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Management;

/// <summary>
/// Manages the database through the client of an application that has no node, and so with that client's grants.
/// </summary>
/// <param name="client">Null if the application has no client either.</param>
/// <param name="testNode">The node to which a test has redirected the client; null if none.</param>
internal sealed partial class ManagedClient(TikvClient? client, TikvNode? testNode, ILogger log) : IManagedDatabase
{
    public const string LogCategory = "TiKvActors.Management";

    private static readonly TimeSpan _readinessTimeout = TimeSpan.FromSeconds(3);

    public TikvNode? Node => null;

    private TikvClient Client =>
        client
        ?? throw new ConnectionFailedException(
            "the application has neither a client nor a node: call AddTikvClient, AddTikvNode or WithTikv"
        );

    public TikvClientOptions GetClientOptions()
    {
        var options = Client.Connection.Environment.Options;
        // The options of a redirected client have only a placeholder for its endpoint.
        if (testNode is not null)
            return new ManagedNode(testNode).GetClientOptions() with
            {
                Keyspace = options.Keyspace,
                TestClock = options.TestClock,
            };
        // The client may know more of PD's members than its options name.
        var endpoints = string.Join(',', Client.Connection.Pd.Addresses);
        // Each refresh of a page has clients of its own, whose connections would fill the application's log.
        return options with { LoggerFactory = null, Endpoints = endpoints };
    }

    public async Task<(bool IsReady, string Json)> CheckReadinessAsync()
    {
        using var timeout = new CancellationTokenSource(_readinessTimeout);
        var missing = "";
        try
        {
            await Client.Connection.GetTimestampsAsync(1, timeout.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            missing = e is TikvException ? e.Message : "PD has not issued a timestamp in time";
        }

        return (missing.Length == 0, JsonSerializer.Serialize(new { ready = missing.Length == 0, missing }));
    }

    public Task<ClusterStateResponse> ListMembersAsync(CancellationToken cancellation) =>
        Client.Admin.Nodes.ListAsync(cancellation);

    public async Task<string> ChangeMemberAsync(ClusterChangeRequest request)
    {
        var nodes = Client.Admin.Nodes;
        try
        {
            var isLeave = request.Change == ClusterChangeRequest.Types.Change.Leave;
            await (isLeave ? nodes.LeaveAsync(request.Address) : nodes.DownAsync(request.Address)).ConfigureAwait(
                false
            );
            return "";
        }
        catch (TikvException e)
            when (e is InvalidRequestException or (ServerErrorException and not PermissionDeniedException))
        {
            return e.Message;
        }
    }

    public void RecordChange(HttpContext http, string action, string outcome) =>
        log.Audited(AuditLog.LineOf(CallerIdentification.Of(http), action, outcome, TimeProvider.System));

    [LoggerMessage(LogLevel.Error, "A page of the console has failed")]
    public partial void ReportBug(Exception bug);
}
