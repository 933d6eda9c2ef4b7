using Grpc.Core;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Node.Access;

/// <summary>
/// Checks every gRPC call before its handler runs, and records those that change the cluster. Thread-safe.
/// </summary>
internal sealed class GrpcAuthorizer(NodeAccessControl access)
{
    private const string Done = "done";
    private const string Unknown = "its outcome is unknown";

    public UnaryServerMethod<TRequest, TResponse> Wrap<TRequest, TResponse>(
        string method,
        UnaryServerMethod<TRequest, TResponse> handler
    )
        where TRequest : class
        where TResponse : class =>
        async (request, call) =>
        {
            var caller = CallerIdentification.Of(call.GetHttpContext());
            await access.WaitForRulesAsync(caller).ConfigureAwait(false);
            if (request is IRegionRequest toRegion)
                return (TResponse?)access.Screen(caller, toRegion)
                    ?? await handler(request, call).ConfigureAwait(false);
            var rule = Check(caller, method, request);
            await access.ThrottleAsync(caller, request, call.CancellationToken).ConfigureAwait(false);
            if (!rule.IsAudited)
            {
                var response = await handler(request, call).ConfigureAwait(false);
                access.Settle(caller, request, response);
                return response;
            }

            var outcome = Unknown;
            try
            {
                var response = await handler(request, call).ConfigureAwait(false);
                outcome = FailureIn(response) is { Length: > 0 } failure ? $"failed: {failure}" : Done;
                return response;
            }
            catch (RpcException e)
                when (e.StatusCode is StatusCode.FailedPrecondition or StatusCode.InvalidArgument or StatusCode.NotFound
                )
            {
                outcome = $"failed: {e.Status.Detail}";
                throw;
            }
            finally
            {
                // A backup is refused if it has credentials in its location, or a key in place of the key's source.
                var mayHaveSecret =
                    request is CreateLogBackupRequest or AddBackupScheduleRequest && outcome is not (Done or Unknown);
                access.Audit.RecordChange(caller, ActionOf(method), mayHaveSecret ? null : request.ToString(), outcome);
            }
        };

    /// <summary>
    /// Checks a stream. <see cref="StreamAuthorization.Of"/> then returns its permit, which the caller disposes.
    /// </summary>
    /// <exception cref="RpcException">The caller may not open the stream.</exception>
    public async Task<StreamAuthorization> AdmitAsync(ServerCallContext call)
    {
        var caller = CallerIdentification.Of(call.GetHttpContext());
        await access.WaitForRulesAsync(caller).ConfigureAwait(false);
        var permit = access.Follow(caller, ActionOf(call.Method));
        if (
            permit.Require(_ => new Permission(RpcAccessRules.Of(call.Method, request: null).AccessLevel)) is { } denial
        )
        {
            permit.Dispose();
            throw Denied(denial);
        }

        call.UserState[typeof(StreamAuthorization)] = permit;
        return permit;
    }

    public static RpcException Denied(string denial) => new(new Status(StatusCode.PermissionDenied, denial));

    private RpcAccessRule Check(Caller caller, string method, object request)
    {
        var rules = access.Rules;
        var rule = RpcAccessRules.Of(method, request);
        if (
            (
                rules.Authorize(caller, new Permission(rule.AccessLevel))
                ?? UserGcBarriers.Confine(rules, caller, request, TimeProvider.System.GetUtcNow())
            )
            is not { } denial
        )
            return rule;
        access.Audit.RecordRefusal(caller, ActionOf(method), denial);
        throw Denied(denial);
    }

    private static string ActionOf(string method) => method.TrimStart('/');

    private static string? FailureIn(object response) =>
        response switch
        {
            IPdResponse pd => pd.Header?.Error?.Message,
            ClusterChangeResponse cluster => cluster.Error,
            SetLogLevelResponse level => level.Error,
            MetaMembersResponse { Verdict: not MetaMembersResponse.Types.Verdict.Accepted } members =>
                $"{members.Verdict}",
            _ => null,
        };
}
