using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Client.Transactions;
using TiKvActors.Client.Watches;
using TiKvActors.Persistence.Plugins;

namespace TiKvActors.Persistence.Projections;

/// <summary>Another instance has moved the projection on, or someone has asked for a rebuild.</summary>
internal sealed class ProjectionMovedException() : Exception("the projection is no longer where this instance was");

/// <summary>
/// The transactions of a projection. Each one checks and writes its state, so an instance that has lost the election
/// cannot apply an event twice, or clear a rebuilt model. Thread-safe.
/// </summary>
internal sealed class ProjectionStore(string name, ITikvClient client, IServiceProvider services, Type handlerType)
{
    /// <summary>A handler has the client's isolation level, and belongs to no scope that the host has inherited.</summary>
    private static readonly TransactionOptions _handlerOptions = new() { IgnoresAmbientTransaction = true };

    /// <summary>Changes only with a rebuild, so the events don't wake its watch.</summary>
    private readonly TupleKey _rebuildKey = ProjectionTable.KeyOf(name).Append("rebuild");

    public string HandlerName => handlerType.ToString();

    public TxnContext Context => ReaderHandle.Open(client.Transactions).Context;

    public TimeProvider Time => Context.Time;

    /// <summary>A handler that takes longer for one call has failed. Otherwise it could hang unnoticed.</summary>
    public TimeSpan HandlerTimeout { get; set; } = TimeSpan.FromMinutes(1);

    public Task<ProjectionState> ReadAsync(CancellationToken cancellation) =>
        ProjectionTable.ReadAsync(client.Transactions, name, cancellation);

    /// <inheritdoc cref="ProjectionTable.ListAsync"/>
    public ValueTask<List<StoredProjection>> ListAsync(CancellationToken cancellation) =>
        ProjectionTable.ListAsync(client.Transactions, cancellation);

    /// <summary>Moves the state of another name to this one, unless that name was given up already.</summary>
    /// <inheritdoc cref="HandleAsync" path="/exception"/>
    public Task<ProjectionState> TakeOverAsync(
        ProjectionState expected,
        string previousName,
        CancellationToken cancellation
    ) =>
        AdvanceAsync(
            expected,
            async transaction =>
            {
                var previous = await ProjectionTable
                    .ReadAsync(transaction, previousName, cancellation)
                    .ConfigureAwait(false);
                if (previous.RenamedTo is not null)
                    return expected;
                await ProjectionTable
                    .PutAsync(transaction, previousName, new() { RenamedTo = name }, cancellation)
                    .ConfigureAwait(false);
                return previous;
            },
            cancellation
        );

    /// <exception cref="InvalidOperationException">The name was given up.</exception>
    public Task RequestRebuildAsync(RebuildRequest request, CancellationToken cancellation) =>
        client.Transactions.RunAsync(
            async transaction =>
            {
                var old = await ProjectionTable.ReadAsync(transaction, name, cancellation).ConfigureAwait(false);
                if (old.RenamedTo is not null)
                    throw new InvalidOperationException(old.Error);
                var state = new ProjectionState(Guid.NewGuid(), IsClearing: true, Request: request, Source: old.Source);
                await ProjectionTable.PutAsync(transaction, name, state, cancellation).ConfigureAwait(false);
                await transaction.PutAsync(_rebuildKey, "", cancellation).ConfigureAwait(false);
            },
            TransactionOptions.Internal,
            cancellation
        );

    /// <summary>Returns when a rebuild is requested that is newer than a state.</summary>
    public async Task WaitForRebuildAsync(ProjectionState state, CancellationToken cancellation)
    {
        using var changes = new ChangeSignal(client, KeyRange.Key(_rebuildKey), Time);
        do
        {
            await changes
                .WaitAsync(TimeSpan.FromSeconds(1), Timeout.InfiniteTimeSpan, cancellation)
                .ConfigureAwait(false);
        } while ((await ReadAsync(cancellation).ConfigureAwait(false)).Rebuild == state.Rebuild);
    }

    /// <summary>Runs the handler, and stores the state that follows.</summary>
    /// <exception cref="ProjectionMovedException">The stored state is not the expected one.</exception>
    public Task<ProjectionState> HandleAsync(
        ProjectionState expected,
        Func<ITransaction, IProjectionHandler, Task<ProjectionState>> step,
        CancellationToken cancellation
    ) =>
        AdvanceAsync(
            expected,
            async transaction =>
            {
                var next = await CallAsync(transaction, step).ConfigureAwait(false);
                return next with { Error = null, Handler = HandlerName, AdvancedAt = DateTimeOffset.UtcNow };
            },
            cancellation
        );

    /// <summary>Runs the handler, and discards its writes.</summary>
    public Task<T> RunAndRollBackAsync<T>(
        Func<ITransaction, IProjectionHandler, Task<T>> step,
        CancellationToken cancellation
    ) =>
        client.Transactions.RunAsync(
            async transaction =>
            {
                var result = await CallAsync(transaction, step).ConfigureAwait(false);
                transaction.RollBack();
                return result;
            },
            _handlerOptions,
            cancellation
        );

    /// <summary>Stores where the events come from, unless the state says so already.</summary>
    /// <inheritdoc cref="HandleAsync" path="/exception"/>
    public async Task<ProjectionState> DescribeAsync(
        ProjectionState expected,
        string tag,
        PluginTables journal,
        CancellationToken cancellation
    )
    {
        var isLocal = await Context
            .HasSameKeysAsync(ReaderHandle.Open(journal.Client.Transactions).Context, cancellation)
            .ConfigureAwait(false);
        var next = expected with { Source = new ProjectionSource(tag, isLocal ? journal.KeyPrefix : null) };
        return next == expected
            ? expected
            : await AdvanceAsync(expected, _ => Task.FromResult(next), cancellation).ConfigureAwait(false);
    }

    /// <inheritdoc cref="HandleAsync" path="/exception"/>
    public Task<ProjectionState> ReportAsync(ProjectionState expected, string? error, CancellationToken cancellation) =>
        AdvanceAsync(expected, _ => Task.FromResult(expected with { Error = error }), cancellation);

    private async Task<T> CallAsync<T>(ITransaction transaction, Func<ITransaction, IProjectionHandler, Task<T>> step)
    {
        // This refuses a commit by the handler, which would apply an event without its offset.
        using var running = ReaderHandle.Open(transaction).Transaction?.StartCall();
        var scope = services.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        var handler = (IProjectionHandler)scope.ServiceProvider.GetRequiredService(handlerType);
        return await step(transaction, new GuardedHandler(handler, HandlerTimeout)).ConfigureAwait(false);
    }

    private Task<ProjectionState> AdvanceAsync(
        ProjectionState expected,
        Func<ITransaction, Task<ProjectionState>> step,
        CancellationToken cancellation
    ) =>
        client.Transactions.RunAsync(
            async transaction =>
            {
                var stored = await ProjectionTable.ReadAsync(transaction, name, cancellation).ConfigureAwait(false);
                if (!expected.IsAt(stored))
                    throw new ProjectionMovedException();
                try
                {
                    var next = await step(transaction).ConfigureAwait(false);
                    await ProjectionTable.PutAsync(transaction, name, next, cancellation).ConfigureAwait(false);
                    return next;
                }
                catch (InvalidOperationException e) when (!transaction.IsOpen)
                {
                    throw new InvalidOperationException(
                        "the handler must not commit its transaction, roll it back, or catch an error that ends it",
                        e
                    );
                }
            },
            _handlerOptions,
            cancellation
        );
}
