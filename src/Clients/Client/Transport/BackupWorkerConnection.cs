using TiKvActors.Protocol;

namespace TiKvActors.Client.Transport;

/// <summary>
/// A connection to a store's service <c>tikvactors.BackupWorker</c>. Calls throw a
/// <see cref="NodeUnreachableException"/> if the node fails or is unresponsive. Thread-safe.
/// </summary>
internal sealed class BackupWorkerConnection : IDisposable
{
    private readonly string _address;
    private readonly GrpcConnector _connector;
    private readonly GrpcConnection _connection;
    private readonly BackupWorker.BackupWorkerClient _worker;

    public BackupWorkerConnection(TikvClientOptions options, string address)
    {
        _address = address;
        _connector = new GrpcConnector(options);
        _connection = new GrpcConnection(_connector, address);
        _worker = new BackupWorker.BackupWorkerClient(_connection.Invoker);
    }

    public Task<WorkerCapacity> ProbeAsync(LocationProbe probe, TimeSpan timeout, CancellationToken cancellation) =>
        AskAsync(
            token => _worker.ProbeLocationAsync(probe, cancellationToken: token).ResponseAsync,
            timeout,
            cancellation
        );

    /// <param name="take">Receives each report. The node waits until it has returned.</param>
    /// <param name="timeout">How long the node may take for each report.</param>
    public async Task<ChunkResult> RunAsync(
        ChunkTask order,
        Func<ChunkProgress, Task> take,
        TimeSpan timeout,
        CancellationToken cancellation
    )
    {
        using var call = _worker.RunChunk(cancellationToken: cancellation);
        while (true)
        {
            var report = await AskAsync(ExchangeAsync, timeout, cancellation).ConfigureAwait(false);
            await take(report).ConfigureAwait(false);
            if (report.Result is not null)
                return report.Result;
            order = new ChunkTask();
        }

        async Task<ChunkProgress> ExchangeAsync(CancellationToken token)
        {
            await call.RequestStream.WriteAsync(order, token).ConfigureAwait(false);
            var hasReport = await call.ResponseStream.MoveNext(token).ConfigureAwait(false);
            if (!hasReport)
                throw new NodeUnreachableException(_address, "the call ended without a result");
            var report = call.ResponseStream.Current;
            if (report.Result is not null)
            {
                // Ends the call without a reset.
                await call.RequestStream.CompleteAsync().ConfigureAwait(false);
                await call.ResponseStream.MoveNext(token).ConfigureAwait(false);
            }

            return report;
        }
    }

    public void Dispose()
    {
        _connection.Dispose();
        _connector.Dispose();
    }

    private async Task<T> AskAsync<T>(
        Func<CancellationToken, Task<T>> ask,
        TimeSpan timeout,
        CancellationToken cancellation
    )
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(timeout);
        try
        {
            return await ask(limit.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (GrpcConnection.IsEndOfStream(e))
        {
            cancellation.ThrowIfCancellationRequested();
            if (limit.IsCancellationRequested)
                throw new NodeUnreachableException(_address, $"no response within {timeout.TotalSeconds:0.#} s");
            throw _connection.Unreachable(e);
        }
    }
}
