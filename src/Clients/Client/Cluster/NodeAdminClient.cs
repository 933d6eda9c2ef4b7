using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Cluster;

/// <summary>Sends administrative requests that any node can serve, even without PD. Thread-safe.</summary>
internal sealed class NodeAdminClient(PdClient pd, ITransport transport)
{
    /// <summary>Sends a request to one endpoint after the other, until one of them responds.</summary>
    /// <param name="timeout">The timeout of one request to one endpoint.</param>
    /// <param name="lacks">
    /// Returns why a response does not tell the outcome of the request, so that the next endpoint must be asked.
    /// Returns null if the response is final.
    /// </param>
    /// <exception cref="ConnectionFailedException">All endpoints refuse connections.</exception>
    /// <exception cref="TikvException">The call's time is over.</exception>
    public async Task<TResponse> AskAsync<TResponse>(
        Call call,
        IMessage request,
        TimeSpan timeout,
        Func<TResponse, string?>? lacks = null
    )
        where TResponse : class, IMessage
    {
        for (var refusedRounds = 0; ; )
        {
            var endpoints = pd.Addresses;
            var refused = 0;
            var problem = "";
            foreach (var endpoint in endpoints)
            {
                call.ThrowIfEnded();
                (var response, problem, var isRefused) = await TryAsync<TResponse>(call, endpoint, request, timeout)
                    .ConfigureAwait(false);
                if (response is not null)
                {
                    if (lacks?.Invoke(response) is not { } lack)
                        return response;
                    call.MarkUndeterminedUnlessRead();
                    problem = $"{endpoint}: {lack}";
                }

                call.Failed(FailureKind.Other, problem);
                refused += isRefused ? 1 : 0;
            }

            refusedRounds = refused == endpoints.Count ? refusedRounds + 1 : 0;
            if (refusedRounds == PdClient.MaxRefusedRounds)
                throw new ConnectionFailedException(
                    $"no response from {string.Join(", ", endpoints)} ({problem}): are nodes running there?"
                );
            await call.PauseAsync(BackoffKind.Pd).ConfigureAwait(false);
        }
    }

    private async Task<(TResponse? Response, string Problem, bool IsRefused)> TryAsync<TResponse>(
        Call call,
        string endpoint,
        IMessage request,
        TimeSpan timeout
    )
        where TResponse : class, IMessage
    {
        using var attempt = call.StartAttempt(timeout);
        var delivery = new RequestSendState();
        try
        {
            return (
                (TResponse)await transport.AskAsync(endpoint, request, delivery, attempt).ConfigureAwait(false),
                "",
                false
            );
        }
        catch (OperationCanceledException)
        {
            if (delivery.MayHaveArrived())
                call.MarkUndeterminedUnlessRead();
            return call.Cancellation.IsCancellationRequested
                ? throw call.Cancelled()
                : (null, $"{endpoint}: no response within {attempt.Timeout.TotalSeconds:0.#} s", false);
        }
        catch (NodeUnreachableException e) when (e.Status == StatusCode.Unimplemented)
        {
            throw new ServerErrorException(
                $"{endpoint} does not support {request.Descriptor.Name}: it is TiKV's PD, or a node of another version"
            );
        }
        catch (NodeUnreachableException e) when (e.Status == StatusCode.PermissionDenied)
        {
            throw call.Refused(e.Reason);
        }
        catch (NodeUnreachableException e)
        {
            var arrived = delivery.MayHaveArrived();
            if (arrived)
                call.MarkUndeterminedUnlessRead();
            return (null, e.Message, !arrived);
        }
    }
}
