namespace TiKvActors.Client.Tables;

/// <summary>Builds, verifies or drops an index.</summary>
internal sealed class IndexJob(TableJob job, string name)
{
    public async Task<TableReport> BuildAsync(IndexSchema index)
    {
        await job.Catalog.CreateAsync(index.Table, job.Cancellation).ConfigureAwait(false);
        var before = await job.ReadDefinitionAsync().ConfigureAwait(false);
        if (before?.Definition.Indexes.GetValueOrDefault(name) is not { IsComplete: true })
            await MigrationJob.RequireActiveAsync(job, index.Table).ConfigureAwait(false);
        await job.EditAsync(editor => editor.AddAsync(index, IndexState.Announced)).ConfigureAwait(false);
        while (true)
        {
            var lease = await job.ReadDefinitionAsync().ConfigureAwait(false);
            if (lease is not null)
                job.Catalog.Compare(index.Table, lease).CheckReader();
            switch (lease?.Definition.Find(index))
            {
                case { IsComplete: true }:
                    return job.Report;
                case { State: IndexState.Announced } seen:
                    await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
                    // An index that is built again still has its old entries.
                    await PurgeAsync(index.Section, seen).ConfigureAwait(false);
                    await AdvanceAsync(index.Table.Keys, seen, IndexState.Building).ConfigureAwait(false);
                    break;
                case { State: IndexState.Building } seen:
                    await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
                    if (await FillAsync(index, seen).ConfigureAwait(false) && job.Report.ViolationCount > 0)
                        throw new IndexBuildException(index.ToString(), job.Report);
                    await AdvanceAsync(index.Table.Keys, seen, IndexState.Ready).ConfigureAwait(false);
                    break;
                default:
                    throw new IndexNotReadyException(
                        $"{index} is being dropped: finish DropIndexAsync, and build it again"
                    );
            }
        }
    }

    /// <returns>False if there was no such index.</returns>
    public async Task<bool> DropAsync()
    {
        ulong? id = null;
        while (true)
        {
            var lease = await job.ReadDefinitionAsync().ConfigureAwait(false);
            var seen = lease?.Definition.Indexes.GetValueOrDefault(name);
            id ??= seen?.Id;
            if (seen is null || seen.Id != id)
                return id is not null;
            var keys = new TableKeys(job.Table, lease!.Definition.IsPartitioned);
            if (seen.State is IndexState.Retiring or IndexState.Draining or IndexState.Purging)
                await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
            if (seen.State == IndexState.Purging)
                await PurgeAsync(keys.EntriesOf(name, spansPartitions: seen.IsExpiry || seen.Parent is not null), seen)
                    .ConfigureAwait(false);
            IndexState? next = seen.State switch
            {
                IndexState.New or IndexState.Ready => IndexState.Retiring,
                IndexState.Draining => IndexState.Purging,
                IndexState.Purging => null,
                _ => IndexState.Draining,
            };
            await AdvanceAsync(keys, seen, next).ConfigureAwait(false);
        }
    }

    /// <summary>Drops a reference to a table, even if the definition of the reference's own table is gone.</summary>
    /// <inheritdoc cref="DropAsync" path="/returns"/>
    public async Task<bool> DropReferenceAsync(string parent)
    {
        var existed = await DropAsync().ConfigureAwait(false);
        await job.Catalog.RunAsync(UnlinkAsync, job.Cancellation).ConfigureAwait(false);
        await job.Catalog.ReadLatestAsync(parent, job.Cancellation).ConfigureAwait(false);
        return existed;

        async Task UnlinkAsync(ITransaction transaction)
        {
            var child = await TableDefinition.ReadAsync(transaction, job.Table, job.Cancellation).ConfigureAwait(false);
            if (child?.Indexes.ContainsKey(name) == true)
                return;
            var editor = new DefinitionEditor(transaction, job.Cancellation);
            existed |= await editor.UnlinkAsync(parent, $"{job.Table}.{name}").ConfigureAwait(false);
        }
    }

    public async Task<TableReport> VerifyAsync(IndexSchema index, bool repair)
    {
        var lease = await MigrationJob.RequireActiveAsync(job, index.Table).ConfigureAwait(false);
        var seen = lease.Definition.Find(index);
        if (seen is not { IsComplete: true } || !await CompareAsync(index, seen, repair).ConfigureAwait(false))
            throw IndexNotReadyException.Of(index.ToString());
        // Duplicates share one entry, which the correction of either record deletes. So another repair must follow.
        if (repair && job.Report.ViolationCount > 0)
            throw new IndexBuildException(index.ToString(), job.Report);
        return job.Report;
    }

    /// <summary>Compares the entries with the records, and adds the differences to the job's report.</summary>
    /// <inheritdoc cref="TableJob.ForEachBatchAsync" path="/returns"/>
    public async Task<bool> CompareAsync(IndexSchema index, IndexDefinition seen, bool repair)
    {
        var check = new IndexCheck(index, repair, job.Cancellation);
        var records = index.Table.Keys.Records.Bounds;
        return await job.ForEachBatchAsync(index.Section.Bounds, HasState(seen), check.FindStaleAsync)
                .ConfigureAwait(false)
            && await job.ForEachBatchAsync(records, HasState(seen), check.FindMissingAsync).ConfigureAwait(false);
    }

    private Func<TableDefinition, bool> HasState(IndexDefinition seen) =>
        definition => definition.Indexes.GetValueOrDefault(name) == seen;

    private Task AdvanceAsync(TableKeys keys, IndexDefinition seen, IndexState? next) =>
        job.Catalog.RunAsync(
            async transaction =>
            {
                await new DefinitionEditor(transaction, job.Cancellation)
                    .AdvanceAsync(job.Table, name, seen, next)
                    .ConfigureAwait(false);
                await transaction.DeleteAsync(keys.CheckpointOf(name, seen.Id), job.Cancellation).ConfigureAwait(false);
            },
            job.Cancellation
        );

    private Task<bool> FillAsync(IndexSchema index, IndexDefinition seen)
    {
        var keys = index.Table.Keys;
        var check = new IndexCheck(index, repair: true, job.Cancellation);
        return job.ResumeAsync(
            keys.CheckpointOf(name, seen.Id),
            keys.Records.Bounds,
            HasState(seen),
            check.FindMissingAsync
        );
    }

    private Task<bool> PurgeAsync(TableSection section, IndexDefinition seen) =>
        job.ForEachBatchAsync(section.Bounds, HasState(seen), async (transaction, pairs) =>
        {
            var entries = pairs.FindAll(section.Contains);
            foreach (var entry in entries)
                await transaction.DeleteAsync(entry.Key, job.Cancellation).ConfigureAwait(false);
            return new TableReport { StaleEntries = entries.Count };
        });
}
