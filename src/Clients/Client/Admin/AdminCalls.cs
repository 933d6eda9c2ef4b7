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

    public static Call StartRead(this ClusterConnection cluster, string what, CancellationToken cancellationToken) =>
        cluster.Start(what, RetrySafety.Read, cancellationToken);

    public static Task<T> AskPdAsync<T>(
        this ClusterConnection cluster,
        string what,
        Func<IPdRequest> build,
        CancellationToken cancellationToken
    )
        where T : class, IPdResponse => cluster.AskPdAsync<T>(cluster.StartRead(what, cancellationToken), build);

    public static async Task<T> AskPdAsync<T>(this ClusterConnection cluster, Call call, Func<IPdRequest> build)
        where T : class, IPdResponse
    {
        await cluster.ConnectAsync(call).ConfigureAwait(false);
        return await cluster.Pd.AskAsync<T>(call, build).ConfigureAwait(false);
    }

    public static async Task<T> ChangePdAsync<T>(
        this ClusterConnection cluster,
        string what,
        Func<IPdRequest> build,
        CancellationToken cancellationToken
    )
        where T : class, IPdResponse
    {
        var call = await cluster.StartAsync(what, RetrySafety.IdempotentWrite, cancellationToken).ConfigureAwait(false);
        return await cluster.Pd.ChangeAsync<T>(call, build).ConfigureAwait(false);
    }

    /// <summary>Waits until PD's node has stopped the work that a recorded change has ended.</summary>
    /// <exception cref="UndeterminedException">The work did not stop in time, or the wait was cancelled.</exception>
    public static async Task WaitUntilStoppedAsync<T>(
        this ClusterConnection cluster,
        string what,
        Func<IPdRequest> build,
        Func<T, bool> isRunning,
        CancellationToken cancellationToken
    )
        where T : class, IPdResponse
    {
        var call = cluster.StartRead(what, cancellationToken);
        try
        {
            while (isRunning(await cluster.AskPdAsync<T>(call, build).ConfigureAwait(false)))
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
        this ClusterConnection cluster,
        string what,
        RetrySafety kind,
        IMessage request,
        CancellationToken cancellationToken
    )
        where T : class, IMessage =>
        cluster.Nodes.AskAsync<T>(
            cluster.Start(what, kind, cancellationToken),
            request,
            cluster.Environment.Options.AttemptTimeout
        );
}
