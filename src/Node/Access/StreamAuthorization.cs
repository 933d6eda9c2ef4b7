using Grpc.Core;
using TiKvActors.Cluster.Access;

namespace TiKvActors.Node.Access;

/// <summary>
/// The grants on which an open stream relies. The stream ends when its caller loses one of them. Thread-safe.
/// </summary>
internal sealed class StreamAuthorization(NodeAccessControl access, Caller caller, string method) : IDisposable
{
    private readonly HashSet<Permission> _permissions = [];
    private readonly CancellationTokenSource _revoked = new();

    public Caller Caller => caller;

    /// <summary>Cancelled when the stream must end.</summary>
    public CancellationToken Revoked => _revoked.Token;

    /// <summary>Why the stream must end; null while it may continue.</summary>
    public RpcException? Failure { get; private set; }

    /// <summary>Returns the permit of a stream; null if its server checks no access.</summary>
    public static StreamAuthorization? Of(ServerCallContext call) =>
        call.UserState.TryGetValue(typeof(StreamAuthorization), out var permit) ? (StreamAuthorization)permit : null;

    /// <summary>Checks a further permission, and remembers it if the caller has it.</summary>
    /// <returns>The error for the caller; null if it has the grant.</returns>
    public string? Require(Func<IndexedAccessPolicy, Permission> permissionOf)
    {
        // The lock keeps a change of the rules from being checked between the decision and its record.
        lock (_permissions)
        {
            var rules = access.Rules;
            var permission = permissionOf(rules);
            if (access.Authorize(rules, caller, permission, method) is { } denial)
                return denial;
            _permissions.Add(permission);
            return null;
        }
    }

    /// <inheritdoc cref="NodeAccessControl.ThrottleAsync"/>
    public ValueTask ThrottleAsync(object request, CancellationToken cancellation) =>
        access.ThrottleAsync(caller, request, cancellation);

    /// <summary>Checks all permissions again, after a change of the rules.</summary>
    public void Review()
    {
        lock (_permissions)
        {
            var denials = _permissions
                .Select(permission => access.Authorize(access.Rules, caller, permission, method))
                .OfType<string>();
            if (Failure is null && denials.FirstOrDefault() is { } denial)
                End(GrpcAuthorizer.Denied(denial));
        }
    }

    public void EndIfOfUser(Status status)
    {
        if (caller.Kind == CallerKind.User)
            End(new RpcException(status));
    }

    public void Dispose() => access.Forget(this);

    private void End(RpcException failure)
    {
        Failure ??= failure;
        _ = _revoked.CancelAsync();
    }
}
