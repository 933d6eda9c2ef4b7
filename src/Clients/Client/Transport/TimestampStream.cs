using Grpc.Core;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transport;

/// <summary>
/// The <c>Tso</c> stream to one PD endpoint, with one request in progress at a time. After a failure, the next request
/// opens a new stream.
/// </summary>
internal sealed class TimestampStream(GrpcConnection connection)
{
    private readonly SemaphoreSlim _gate = new(1);
    private AsyncDuplexStreamingCall<TsoRequest, TsoResponse>? _call;

    /// <exception cref="NodeUnreachableException">The connection failed or broke, or PD refuses.</exception>
    /// <exception cref="OperationCanceledException">The attempt ended first.</exception>
    public async Task<TsoResponse> AskAsync(TsoRequest request, AttemptCancellation attempt)
    {
        await _gate.WaitAsync(attempt.Token).ConfigureAwait(false);
        var answered = false;
        try
        {
            _call ??= connection.Invoker.AsyncDuplexStreamingCall(GrpcMethods.Tso, null, default);
            await _call.RequestStream.WriteAsync(request, attempt.Token).ConfigureAwait(false);
            answered = await _call.ResponseStream.MoveNext(attempt.Token).ConfigureAwait(false);
            return answered
                ? _call.ResponseStream.Current
                : throw connection.Unreachable(new IOException("PD ended the stream"));
        }
        catch (Exception e) when (GrpcConnection.IsEndOfStream(e))
        {
            if (attempt.IsCancellationRequested)
                throw new OperationCanceledException(e.Message, e, attempt.Token);
            throw connection.Unreachable(e);
        }
        finally
        {
            if (!answered)
            {
                _call?.Dispose();
                _call = null;
            }

            _gate.Release();
        }
    }
}
