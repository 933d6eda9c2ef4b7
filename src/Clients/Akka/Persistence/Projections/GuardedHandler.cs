using System.Runtime.CompilerServices;
using Akka.Persistence.Query;
using TiKvActors.Client;

namespace TiKvActors.Persistence.Projections;

/// <summary>
/// Fails a call of a handler that hangs, or that returns although one of its calls of the client has failed. Such a
/// call leaves the transaction open, so the offset would commit without the event's writes.
/// </summary>
internal sealed class GuardedHandler(IProjectionHandler handler, TimeSpan timeout) : IProjectionHandler
{
    private static readonly AsyncLocal<StrongBox<Exception?>?> _firstError = new();

    /// <remarks>
    /// Tables and queues bypass a wrapper of the transaction, so only the runtime sees all errors. The rare one that
    /// the client recovers from by itself costs a retry. Two are exempt: a conflict ends its transaction anyway, and a
    /// table catches an unreadable value whenever it deletes such a record.
    /// </remarks>
    static GuardedHandler() =>
        AppDomain.CurrentDomain.FirstChanceException += (_, thrown) =>
        {
            var isFailure =
                thrown.Exception is TikvException and not (TxnRetryableException or UnreadableValueException);
            if (isFailure && _firstError.Value is { } first)
                first.Value ??= thrown.Exception;
        };

    public Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken cancellationToken) =>
        GuardAsync(() => handler.HandleAsync(transaction, envelope, cancellationToken), cancellationToken);

    public Task PrefetchAsync(
        ITransactionalReader reader,
        IReadOnlyList<EventEnvelope> envelopes,
        CancellationToken cancellationToken
    ) => GuardAsync(() => handler.PrefetchAsync(reader, envelopes, cancellationToken), cancellationToken);

    public async Task<int> ClearAsync(ITransaction transaction, CancellationToken cancellationToken)
    {
        var deleted = 0;
        await GuardAsync(CallAsync, cancellationToken).ConfigureAwait(false);
        return deleted;

        async Task CallAsync() =>
            deleted = await handler.ClearAsync(transaction, cancellationToken).ConfigureAwait(false);
    }

    private async Task GuardAsync(Func<Task> call, CancellationToken cancellation)
    {
        var first = new StrongBox<Exception?>();
        _firstError.Value = first;
        await call().WaitAsync(timeout, cancellation).ConfigureAwait(false);
        if (first.Value is { } error)
            throw new InvalidOperationException($"the handler must not catch a TikvException: {error.Message}", error);
    }
}
