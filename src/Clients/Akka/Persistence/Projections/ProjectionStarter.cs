using Akka.Persistence.Query;
using TiKvActors.Client;

namespace TiKvActors.Persistence.Projections;

/// <summary>
/// Gives a name its first offset, unless it may be the new name of a projection that has applied events already. It
/// suspects only the stored projections that the application doesn't declare. Those may also have been removed, or
/// belong to another application. Not thread-safe.
/// </summary>
/// <param name="declared">The names of all of the application's projections.</param>
internal sealed class ProjectionStarter(
    ProjectionDeclaration projection,
    string[] declared,
    ProjectionStore store,
    Lazy<TikvReadJournal> journal
)
{
    private const int MaxTrialEvents = 128;

    /// <summary>Kept, so that retries don't run the handler again.</summary>
    private string? _refusal;

    /// <param name="state">That of a name which is new, or was given up.</param>
    /// <exception cref="InvalidOperationException">The projection must not run under this name.</exception>
    public async Task<ProjectionState> StartAsync(ProjectionState state, CancellationToken cancellation)
    {
        if (projection.Options.PreviousName is { } previous)
            state = await store.TakeOverAsync(state, previous, cancellation).ConfigureAwait(false);
        if (state.RenamedTo is not null)
            throw new InvalidOperationException(state.Error);
        if (!state.IsNew)
            return state;
        _refusal ??= await FindRefusalAsync(cancellation).ConfigureAwait(false);
        if (_refusal is not null)
            throw new InvalidOperationException(_refusal);
        var offset = projection.Options.StartsAtEnd
            ? await journal
                .Value.Current.FindOffsetBeforeAsync(projection.Index, projection.AddedAt, cancellation)
                .ConfigureAwait(false)
            : 0;
        return await store
            .HandleAsync(state, (_, _) => Task.FromResult(state with { Offset = offset }), cancellation)
            .ConfigureAwait(false);
    }

    private async Task<string?> FindRefusalAsync(CancellationToken cancellation)
    {
        var queries = journal.Value.Current;
        var others = await store.ListAsync(cancellation).ConfigureAwait(false);
        others.RemoveAll(other => other.State.Offset == 0 || declared.Contains(other.Name));
        var ofTag = new List<StoredProjection>();
        foreach (var other in others)
        {
            if (await queries.HasOffsetAsync(projection.Index, other.State.Offset, cancellation).ConfigureAwait(false))
                ofTag.Add(other);
        }

        if (projection.Options.StartsAtEnd)
        {
            ofTag.RemoveAll(other => other.State.Handler != store.HandlerName);
            return ofTag.Count == 0
                ? null
                : Refusal("it has the same handler and tag", ofTag, "give its handler another name");
        }

        const string Remedy = "set StartsAtEnd, or call RebuildAsync, which clears the model and applies all events";
        if (others.Count > 0 && await HasModelAfterAsync([], cancellation).ConfigureAwait(false))
            return Refusal("its read model has data", ofTag.Count > 0 ? ofTag : others, Remedy);
        if (ofTag.Count == 0)
            return null;

        // An empty model proves nothing if the handler only has other effects, such as jobs.
        var first = await queries
            .EventsOfIndexAsync(projection.Index, offset: null)
            .SelectMany(page => page)
            .Take(MaxTrialEvents)
            .ToListAsync(cancellation)
            .ConfigureAwait(false);
        return await HasModelAfterAsync(first, cancellation).ConfigureAwait(false)
            ? null
            : Refusal("it has the same tag, and no read model that shows what it has applied", ofTag, Remedy);
    }

    /// <summary>Returns whether the handler would find anything to clear after it has applied some events.</summary>
    private Task<bool> HasModelAfterAsync(List<EventEnvelope> events, CancellationToken cancellation)
    {
        return store.RunAndRollBackAsync(ApplyAndClearAsync, cancellation);

        async Task<bool> ApplyAndClearAsync(ITransaction transaction, IProjectionHandler handler)
        {
            foreach (var envelope in events)
                await handler.HandleAsync(transaction, envelope, cancellation).ConfigureAwait(false);
            try
            {
                return await handler.ClearAsync(transaction, cancellation).ConfigureAwait(false) > 0;
            }
            catch (Exception e) when (e is NotSupportedException or NotImplementedException)
            {
                // Such a handler counts as one without a model, so it is refused if a suspect has its tag.
                return false;
            }
        }
    }

    private string Refusal(string evidence, List<StoredProjection> suspects, string remedy) =>
        $"{projection.Name} has no offset, and may be a new name of "
        + $"{string.Join(" or ", suspects.Select(suspect => suspect.Name))}: {evidence}. "
        + $"If it was renamed, set PreviousName. If it is new, {remedy}";
}
