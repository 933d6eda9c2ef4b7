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
/// <param name="Handler">The class that has last run; null if it is unknown.</param>
internal sealed record ProjectionState(
    Guid Rebuild = default,
    bool IsClearing = false,
    long Offset = 0,
    string? Error = null,
    string? Handler = null,
    RebuildRequest? Request = null
)
{
    /// <summary>The name that has taken the state over; null if none.</summary>
    [JsonIgnore]
    public string? RenamedTo { get; init; }

    [JsonIgnore]
    public bool IsNew => IsAt(new ProjectionState());

    public bool IsAt(ProjectionState other) => this with { Error = other.Error } == other;
}

/// <param name="Version">That of the instance that has asked for the rebuild.</param>
/// <param name="Events">How many events the tag had then. The rebuild is finished when they are applied.</param>
internal sealed record RebuildRequest(string Version, DateTimeOffset Time, long Events);

internal sealed record StoredProjection(string Name, ProjectionState State);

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

    private static readonly TupleKey _prefix = new("projection");

    private readonly TupleKey _key = _prefix.Append(name);

    /// <summary>Changes only with a rebuild, so the events don't wake its watch.</summary>
    private readonly TupleKey _rebuildKey = _prefix.Append(name, "rebuild");

    public string HandlerName => handlerType.ToString();

    public TimeProvider Time => ReaderHandle.Open(client.Transactions).Context.Time;

    /// <summary>A handler that takes longer for one call has failed. Otherwise it could hang unnoticed.</summary>
    public TimeSpan HandlerTimeout { get; set; } = TimeSpan.FromMinutes(1);

    public Task<ProjectionState> ReadAsync(CancellationToken cancellation) =>
        ReadAsync(client.Transactions, _key, cancellation);

    /// <summary>Returns the keyspace's projections, without the names that were given up.</summary>
    public ValueTask<List<StoredProjection>> ListAsync(CancellationToken cancellation) =>
        client
            .Transactions.ScanPrefixAsync(_prefix, options: null, cancellation)
            .Where(pair => pair.Value.AsSpan().StartsWith("{\"rebuild\":"u8))
            .Select(pair => new StoredProjection(TupleKey.FromBytes(pair.Key).Get<string>(1), Parse(pair.Value)))
            .ToListAsync(cancellation);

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
                var key = _prefix.Append(previousName);
                var previous = await ReadAsync(transaction, key, cancellation).ConfigureAwait(false);
                if (previous.RenamedTo is not null)
                    return expected;
                await transaction
                    .PutAsync(key, Serialize(new() { RenamedTo = name }), cancellation)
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
                var old = await ReadAsync(transaction, _key, cancellation).ConfigureAwait(false);
                if (old.RenamedTo is not null)
                    throw new InvalidOperationException(old.Error);
                var state = new ProjectionState(Guid.NewGuid(), IsClearing: true, Request: request);
                await transaction.PutAsync(_key, Serialize(state), cancellation).ConfigureAwait(false);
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
                return next with { Error = null, Handler = HandlerName };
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
                if (!expected.IsAt(await ReadAsync(transaction, _key, cancellation).ConfigureAwait(false)))
                    throw new ProjectionMovedException();
                try
                {
                    var next = await step(transaction).ConfigureAwait(false);
                    await transaction.PutAsync(_key, Serialize(next), cancellation).ConfigureAwait(false);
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

    private static async Task<ProjectionState> ReadAsync(
        IKeyReader reader,
        TupleKey key,
        CancellationToken cancellation
    ) =>
        await reader.GetAsync(key, cancellation).ConfigureAwait(false) is { } value
            ? Parse(value)
            : new ProjectionState();

    private static ProjectionState Parse(byte[] value)
    {
        if (value is not [(byte)'"', ..])
            return JsonSerializer.Deserialize(value, ProjectionJson.Default.ProjectionState)!;
        var successor = JsonSerializer.Deserialize(value, ProjectionJson.Default.String);
        var error =
            $"the projection was renamed to {successor}: use that name, or make it the PreviousName of this one";
        return new ProjectionState(Error: error) { RenamedTo = successor };
    }

    /// <summary>A name that was given up has only its successor, which no release can mistake for an offset.</summary>
    private static byte[] Serialize(ProjectionState state) =>
        state.RenamedTo is { } successor
            ? JsonSerializer.SerializeToUtf8Bytes(successor, ProjectionJson.Default.String)
            : JsonSerializer.SerializeToUtf8Bytes(state, ProjectionJson.Default.ProjectionState);
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(ProjectionState))]
internal sealed partial class ProjectionJson : JsonSerializerContext;
