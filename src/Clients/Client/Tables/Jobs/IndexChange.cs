namespace TiKvActors.Client.Tables;

/// <summary>
/// Adds, replaces, verifies or drops a program's indexes. An index whose entries change is built beside the old one,
/// which stays in force until the switch. See docs/internals/tables.md.
/// </summary>
internal sealed class IndexChange(TableJob job, TableSchema table)
{
    public async Task<TableReport> BuildAsync(IndexSchema index)
    {
        if (await job.ReadDefinitionAsync().ConfigureAwait(false) is null)
        {
            // The table may have been dropped on purpose.
            if (index.IsCreatedWithTable)
                return job.Report;
            await job.Catalog.CreateAsync(table, job.Cancellation).ConfigureAwait(false);
        }

        if (index.Parent is { } parent)
        {
            if (await job.Catalog.ReadLatestAsync(parent.Name, job.Cancellation).ConfigureAwait(false) is null)
                await job.Catalog.CreateAsync(parent, job.Cancellation).ConfigureAwait(false);
            await job.EditAsync(editor => editor.Indexes.RelinkAsync(table.Name, parent.Name)).ConfigureAwait(false);
        }

        while (true)
        {
            var map = await job.ReadMapAsync(table).ConfigureAwait(false);
            if (map.FindComplete(index.Name) is { } complete && complete.Definition.Number > index.Version)
                return complete.Error is null ? job.Report : throw new TableDefinitionException(complete.Error);
            if (map.FindReady(index) is not null)
                break;
            await MigrationJob.RequireActiveAsync(job, table).ConfigureAwait(false);
            if (await ReplaceAsync([index], map.Definition, activate: null).ConfigureAwait(false))
                break;
        }

        await FinishDropsAsync(index.Name).ConfigureAwait(false);
        return job.Report;
    }

    public async Task<TableReport> VerifyAsync(IndexSchema index, bool repair)
    {
        if (await job.ReadDefinitionAsync().ConfigureAwait(false) is null)
            return job.Report;
        await MigrationJob.RequireActiveAsync(job, table).ConfigureAwait(false);
        var map = await job.ReadMapAsync(table).ConfigureAwait(false);
        if (map.FindComplete(index.Name) is not { Definition: var seen } stored || seen.Number != index.Version)
            throw IndexNotReadyException.Of($"{index}");
        if (repair && await HasOtherFunctionAsync(index, stored).ConfigureAwait(false))
            return await BuildAsync(index).ConfigureAwait(false);
        var placed = seen.Matches(index) ? index.StoredAs(stored.Name) : map.RequireReady(index);
        if (!await new IndexJob(job, stored.Name).CompareAsync(placed, seen, repair).ConfigureAwait(false))
            throw IndexNotReadyException.Of($"{index}");
        // Duplicates share one entry, which the correction of either record deletes. So another repair must follow.
        if (repair && job.Report.ViolationCount > 0)
            throw new IndexBuildException(index.ToString(), job.Report);
        return job.Report;
    }

    /// <summary>
    /// Builds indexes, and then makes them all ready at once. The caller finishes the drops of the old ones.
    /// </summary>
    /// <param name="seen">The definition whose indexes are to be replaced.</param>
    /// <param name="activate">
    /// Activates a migration in the same transaction, or returns false to prevent the switch.
    /// </param>
    /// <returns>False if another job has interfered.</returns>
    public async Task<bool> ReplaceAsync(
        List<IndexSchema> indexes,
        TableDefinition seen,
        Func<TableDefinition, bool>? activate
    )
    {
        var building = new List<IndexSchema>();
        var built = new List<(string, IndexDefinition)>();
        await job.BeginChangeAsync(table).ConfigureAwait(false);
        try
        {
            foreach (var index in indexes)
                building.Add(await AnnounceAsync(index, seen.FindComplete(index.Name)?.Id).ConfigureAwait(false));
            foreach (var index in building)
                built.Add(
                    (index.StoredName, await new IndexJob(job, index.StoredName).FillAsync(index).ConfigureAwait(false))
                );
        }
        catch (Exception e) when (IsCausedByRecords(e))
        {
            await AbandonAsync(building, isMigration: activate is not null).ConfigureAwait(false);
            throw;
        }

        job.EndChange();
        return await job
            .Catalog.EditAsync(editor => editor.Indexes.SwitchAsync(table, built, activate), job.Cancellation)
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Returns whether a call would fail again, until the application changes its records or its code.
    /// </summary>
    public static bool IsCausedByRecords(Exception error) =>
        error
            is IndexBuildException
                or UnreadableValueException
                or TableDefinitionException
                or TxnTooLargeException
                or (InvalidOperationException and not ObjectDisposedException);

    /// <summary>
    /// Takes back a failed change. An index that replaces none stays, so that its offenders can be corrected.
    /// </summary>
    public async Task AbandonAsync(List<IndexSchema> building, bool isMigration)
    {
        job.EndChange();
        await job.EditAsync(editor => editor.Indexes.AbandonAsync(table, building, isMigration)).ConfigureAwait(false);
        foreach (var index in building)
            await FinishDropsAsync(index.Name).ConfigureAwait(false);
    }

    /// <summary>Removes the indexes of a name that are on their way out.</summary>
    public async Task FinishDropsAsync(string name)
    {
        var lease = await job.ReadDefinitionAsync().ConfigureAwait(false);
        foreach (var (storedName, index) in lease?.Definition.Named(name).Where(index => !index.Value.IsLive) ?? [])
            await new IndexJob(job, storedName).DropAsync(index.Id).ConfigureAwait(false);
    }

    /// <summary>Drops all indexes of a name. The job's table needs no declaration.</summary>
    /// <param name="parent">
    /// The table that must forget the reference, even if the job's table is gone; null if none.
    /// </param>
    /// <returns>False if there was none.</returns>
    public static async Task<bool> DropAsync(TableJob job, string name, string? parent)
    {
        var lease = await job.ReadDefinitionAsync().ConfigureAwait(false);
        var indexes = lease?.Definition.Named(name).OrderBy(index => index.Value.IsComplete).ToList() ?? [];
        foreach (var (storedName, index) in indexes)
        {
            await job.EditAsync(editor => editor.Indexes.EnsureSamplesAsync(job.Table, storedName))
                .ConfigureAwait(false);
            await new IndexJob(job, storedName).DropAsync(index.Id).ConfigureAwait(false);
        }

        if (parent is null)
            return indexes.Count > 0;
        var wasLinked = await job
            .Catalog.EditAsync(editor => editor.Indexes.ForgetAsync(parent, job.Table, name), job.Cancellation)
            .ConfigureAwait(false);
        await job.Catalog.ReadLatestAsync(parent, job.Cancellation).ConfigureAwait(false);
        return wasLinked || indexes.Count > 0;
    }

    /// <summary>Returns whether the entries differ by design, and not by damage.</summary>
    private async Task<bool> HasOtherFunctionAsync(IndexSchema index, MappedIndex stored)
    {
        var client = job.Catalog.Client;
        var samples = await IndexSamples
            .ReadAsync(client, table.Keys.SamplesOf(stored.Name), job.Cancellation)
            .ConfigureAwait(false);
        return stored.Definition.FindDifference(index, samples, client.Serializer, hasLocalTimes: stored.Differs)
            is not null;
    }

    /// <summary>Adds an index to the definition, unless another job has. Returns it as it is stored.</summary>
    /// <param name="oldId">That of the complete index that it replaces; null if none.</param>
    private async Task<IndexSchema> AnnounceAsync(IndexSchema index, ulong? oldId)
    {
        while (true)
        {
            var map = await job.ReadMapAsync(table).ConfigureAwait(false);
            var own = map.Stored.Find(stored =>
                stored.Schema?.Declared == index && stored.Definition.IsLive && stored.Definition.Id != oldId
            );
            if (own is not null)
            {
                await job.EditAsync(editor => editor.Indexes.ResumeAsync(own.Schema!)).ConfigureAwait(false);
                return own.Schema!;
            }

            if (map.Definition.FindComplete(index.Name)?.Number > index.Version)
                throw IndexNotReadyException.Of($"{index}");
            if (
                map.Definition.Named(index.Name).FirstOrDefault(other => !other.Value.IsComplete) is
                ({ } name, var other)
            )
                await RemoveAsync(name, other).ConfigureAwait(false);
            else if (
                await job
                    .Catalog.EditAsync(editor => editor.Indexes.AnnounceAsync(index, map.Definition), job.Cancellation)
                    .ConfigureAwait(false) is
                { } storedName
            )
                return index.StoredAs(storedName);
        }

        // Another job may finish its build at any moment, and then its index must stay.
        Task RemoveAsync(string name, IndexDefinition other) =>
            other.IsBeingBuilt
                ? job.EditAsync(editor => editor.Indexes.AdvanceAsync(table.Name, name, other, IndexState.Draining))
                : new IndexJob(job, name).DropAsync(other.Id);
    }
}
