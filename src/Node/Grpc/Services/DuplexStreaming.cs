using System.Threading.Channels;
using Grpc.Core;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Runs the two directions of a stream concurrently.</summary>
internal static class DuplexStreaming
{
    /// <summary>The limit of requests of one stream that wait for their responses.</summary>
    private const int MaxOpen = 1024;

    /// <summary>
    /// Answers the requests of a stream in their order. Many of them may be in progress concurrently.
    /// </summary>
    /// <param name="complete">
    /// Completes a response before it is sent, or throws the status that ends the stream.
    /// </param>
    public static async Task AnswerAllAsync<TRequest, TResponse>(
        IAsyncStreamReader<TRequest> requests,
        IServerStreamWriter<TResponse> responses,
        ServerCallContext context,
        Func<TRequest, Task<TResponse>> ask,
        Action<TResponse>? complete = null
    )
        where TRequest : class
    {
        var reader = RequestReader.Of(context);
        var open = Channel.CreateBounded<(Task<TResponse> Reply, long ReservedBytes)>(
            new BoundedChannelOptions(MaxOpen) { AllowSynchronousContinuations = true }
        );
        await RunAsync(context.CancellationToken, ReadAsync, WriteAsync).ConfigureAwait(false);

        async Task ReadAsync(CancellationToken cancellation)
        {
            while (await requests.MoveNext(cancellation).ConfigureAwait(false))
            {
                if (StreamAuthorization.Of(context) is { } permit)
                    await permit.ThrottleAsync(requests.Current, cancellation).ConfigureAwait(false);
                var reply = ask(requests.Current);
                await open.Writer.WriteAsync((reply, reader.KeepRequest()), cancellation).ConfigureAwait(false);
            }

            open.Writer.Complete();
        }

        async Task WriteAsync(CancellationToken cancellation)
        {
            await foreach (var (reply, reserved) in open.Reader.ReadAllAsync(cancellation).ConfigureAwait(false))
            {
                var response = await reply.ConfigureAwait(false);
                complete?.Invoke(response);
                await responses.WriteAsync(response, CancellationToken.None).ConfigureAwait(false);
                reader.Account.Memory.Release(reserved);
            }
        }
    }

    /// <summary>
    /// Completes when both directions have ended. If one fails, the other is cancelled, and the first failure is
    /// thrown.
    /// </summary>
    public static async Task RunAsync(
        CancellationToken cancellation,
        Func<CancellationToken, Task> reading,
        Func<CancellationToken, Task> writing
    )
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        await Task.WhenAll(CancelOtherAsync(reading, either), CancelOtherAsync(writing, either));
    }

    private static async Task CancelOtherAsync(Func<CancellationToken, Task> part, CancellationTokenSource other)
    {
        try
        {
            await part(other.Token);
        }
        catch
        {
            await other.CancelAsync();
            throw;
        }
    }
}
