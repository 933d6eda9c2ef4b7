using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Client.Watches;

namespace TiKvActors.Persistence.Projections;

/// <summary>The stored state of a projection. An absent key has the defaults.</summary>
/// <param name="Rebuild">Identifies the latest request for a rebuild.</param>
/// <param name="IsClearing">True until that rebuild has deleted the read model.</param>
/// <param name="Offset">That of the last applied event; 0 if none.</param>
/// <param name="Error">Why the next step has failed; null if it hasn't.</param>
internal sealed record ProjectionState(
    Guid Rebuild = default,
    bool IsClearing = false,
    long Offset = 0,
    string? Error = null
)
{
    public bool IsAt(ProjectionState other) => this with { Error = other.Error } == other;
}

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

    private readonly TupleKey _key = new("projection", name);

    /// <summary>Changes only with a rebuild, so the events don't wake its watch.</summary>
    private readonly TupleKey _rebuildKey = new("projection", name, "rebuild");

    public string Name => name;

    public Task<ProjectionState> ReadAsync(CancellationToken cancellation) =>
        ReadAsync(client.Transactions, cancellation);

    public Task RequestRebuildAsync(CancellationToken cancellation) =>
        client.Transactions.RunAsync(
            async transaction =>
            {
                var state = new ProjectionState(Guid.NewGuid(), IsClearing: true);
                await WriteAsync(transaction, state, cancellation).ConfigureAwait(false);
                await transaction.PutAsync(_rebuildKey, "", cancellation).ConfigureAwait(false);
            },
            TransactionOptions.Internal,
            cancellation
        );

    /// <summary>Returns when a rebuild is requested that is newer than a state.</summary>
    public async Task WaitForRebuildAsync(ProjectionState state, CancellationToken cancellation)
    {
        using var changes = new ChangeSignal(client, KeyRange.Key(_rebuildKey), TimeProvider.System);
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
                // This refuses a commit by the handler, which would apply an event without its offset.
                using var running = ReaderHandle.Open(transaction).Transaction?.StartCall();
                var scope = services.CreateAsyncScope();
                await using var disposal = scope.ConfigureAwait(false);
                var handler = (IProjectionHandler)scope.ServiceProvider.GetRequiredService(handlerType);
                return await step(transaction, handler).ConfigureAwait(false) with { Error = null };
            },
            cancellation
        );

    /// <inheritdoc cref="HandleAsync" path="/exception"/>
    public Task ReportAsync(ProjectionState expected, string error, CancellationToken cancellation) =>
        AdvanceAsync(expected, _ => Task.FromResult(expected with { Error = error }), cancellation);

    private Task<ProjectionState> AdvanceAsync(
        ProjectionState expected,
        Func<ITransaction, Task<ProjectionState>> step,
        CancellationToken cancellation
    ) =>
        client.Transactions.RunAsync(
            async transaction =>
            {
                if (!expected.IsAt(await ReadAsync(transaction, cancellation).ConfigureAwait(false)))
                    throw new ProjectionMovedException();
                try
                {
                    var next = await step(transaction).ConfigureAwait(false);
                    await WriteAsync(transaction, next, cancellation).ConfigureAwait(false);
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

    private async Task<ProjectionState> ReadAsync(IKeyReader reader, CancellationToken cancellation) =>
        await reader.GetAsync(_key, cancellation).ConfigureAwait(false) is { } value
            ? JsonSerializer.Deserialize(value, ProjectionJson.Default.ProjectionState)!
            : new ProjectionState();

    private Task WriteAsync(ITransaction transaction, ProjectionState state, CancellationToken cancellation) =>
        transaction.PutAsync(
            _key,
            JsonSerializer.SerializeToUtf8Bytes(state, ProjectionJson.Default.ProjectionState),
            cancellation
        );
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(ProjectionState))]
internal sealed partial class ProjectionJson : JsonSerializerContext;
