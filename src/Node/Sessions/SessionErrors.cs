using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Protocol;
using Kind = TiKvActors.Protocol.TxnSessionError.Types.Kind;

namespace TiKvActors.Node.Sessions;

internal static class SessionErrors
{
    public static TxnSessionError Of(Kind kind, string message) => new() { Kind = kind, Message = message };

    public static TxnSessionError Of(Exception failure)
    {
        // The sessions of a node share a client. It is closed after the node has waited for its sessions.
        if (failure is ObjectDisposedException)
            return Of(
                Kind.Unavailable,
                "this node is stopping and has not executed the request: send it to another node"
            );
        var error = Of(KindOf(failure), failure.Message);
        error.Key = failure switch
        {
            WriteConflictException conflict => ByteString.CopyFrom(conflict.Key),
            KeyExistsException exists => ByteString.CopyFrom(exists.Key),
            _ => ByteString.Empty,
        };
        return error;
    }

    /// <summary>Returns the error for a session that doesn't exist.</summary>
    public static TxnSessionError Unknown(ITxnSessionRequest request) =>
        request is TxnCommitRequest
            ? Of(
                Kind.Undetermined,
                $"session {request.Session} no longer exists, and may have been committed: "
                    + "send a TxnOutcomeRequest to find out, with its start timestamp and its primary key, "
                    + "which is the first key that it wrote or locked"
            )
            : Of(
                Kind.Aborted,
                $"session {request.Session} does not exist, because it has ended or its node has stopped: "
                    + "begin a new transaction, unless you asked this one to commit"
            );

    /// <summary>Returns the error for a bug, after which it is unknown how far the request got.</summary>
    public static TxnSessionError Unexpected(ITxnSessionRequest request, Exception failure) =>
        Of(
            request is TxnCommitRequest ? Kind.Undetermined : Kind.Refused,
            $"{request.Descriptor.Name} failed unexpectedly (see the node's log): {failure.Message}"
        );

    private static Kind KindOf(Exception failure) =>
        failure switch
        {
            TxnRetryableException or SnapshotTooOldException => Kind.Aborted,
            KeyExistsException => Kind.AlreadyExists,
            LockTimeoutException => Kind.LockTimeout,
            TxnTooLargeException => Kind.TooLarge,
            ServerIsBusyException => Kind.ServerIsBusy,
            UndeterminedException => Kind.Undetermined,
            InvalidRequestException => Kind.Invalid,
            DeadlineExceededException or ConnectionFailedException => Kind.Unavailable,
            _ => Kind.Refused,
        };
}
