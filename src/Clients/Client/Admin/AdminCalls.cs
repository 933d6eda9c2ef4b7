using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Admin;

/// <summary>Sends administrative requests. Errors name a call by its <c>what</c>.</summary>
internal static class AdminCalls
{
    /// <summary>Returns HOST:PORT of a node's actor protocol.</summary>
    public static string NodeAddress(string address) => Endpoint.Parse(address, Endpoint.ActorPort).ToString();

    public static Call StartRead(this ClusterConnection connection, string what, CancellationToken cancellationToken) =>
        connection.Start(what, RetrySafety.Read, cancellationToken);

    public static Task<T> AskPdAsync<T>(
        this ClusterConnection connection,
        string what,
        Func<IPdRequest> build,
        CancellationToken cancellationToken
    )
        where T : class, IPdResponse => connection.AskPdAsync<T>(connection.StartRead(what, cancellationToken), build);

    public static async Task<T> AskPdAsync<T>(this ClusterConnection connection, Call call, Func<IPdRequest> build)
        where T : class, IPdResponse
    {
        await connection.ConnectAsync(call).ConfigureAwait(false);
        return await connection.Pd.AskAsync<T>(call, build).ConfigureAwait(false);
    }

    public static async Task<T> ChangePdAsync<T>(
        this ClusterConnection connection,
        string what,
        Func<IPdRequest> build,
        CancellationToken cancellationToken
    )
        where T : class, IPdResponse
    {
        var call = await connection
            .StartAsync(what, RetrySafety.IdempotentWrite, cancellationToken)
            .ConfigureAwait(false);
        return await connection.Pd.ChangeAsync<T>(call, build).ConfigureAwait(false);
    }

    /// <summary>Waits until PD's node has stopped the work that a recorded change has ended.</summary>
    /// <exception cref="UndeterminedException">The work did not stop in time, or the wait was cancelled.</exception>
    public static async Task WaitUntilStoppedAsync<T>(
        this ClusterConnection connection,
        string what,
        Func<IPdRequest> build,
        Func<T, bool> isRunning,
        CancellationToken cancellationToken
    )
        where T : class, IPdResponse
    {
        var call = connection.StartRead(what, cancellationToken);
        try
        {
            while (isRunning(await connection.AskPdAsync<T>(call, build).ConfigureAwait(false)))
            {
                call.Failed(FailureKind.Other, "it still runs on PD's node; does its storage respond?");
                await call.PauseAsync(BackoffKind.NotReady).ConfigureAwait(false);
            }
        }
        catch (DeadlineExceededException e)
        {
            throw new UndeterminedException($"PD has recorded the change, but {e.Message}", e);
        }
        catch (OperationCanceledException e)
        {
            throw new UndeterminedException($"PD has recorded the change, but the wait for {what} was cancelled", e);
        }
    }

    public static Task<T> AskNodeAsync<T>(
        this ClusterConnection connection,
        string what,
        RetrySafety kind,
        IMessage request,
        CancellationToken cancellationToken
    )
        where T : class, IMessage =>
        connection.Nodes.AskAsync<T>(
            connection.Start(what, kind, cancellationToken),
            request,
            connection.Environment.Options.AttemptTimeout
        );
}
