namespace TiKvActors.Client.Tables;

/// <summary>Fills, compares or drops one stored index.</summary>
/// <param name="name">The name under which it is stored.</param>
internal sealed class IndexJob(TableJob job, string name)
{
    /// <summary>Gives each record its entries. Writers keep them complete from then on.</summary>
    /// <returns>The index as it was then.</returns>
    /// <exception cref="IndexBuildException">Records break the rule of the index.</exception>
    public async Task<IndexDefinition> FillAsync(IndexSchema index)
    {
        while (true)
        {
            var lease = await job.ReadDefinitionAsync().ConfigureAwait(false);
            switch (lease?.Definition.Indexes.GetValueOrDefault(name))
            {
                case { IsComplete: true } seen:
                    return seen;
                case { State: IndexState.Announced } seen:
                    await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
                    // The name may have older entries. The first tables had even those of references in partitions.
                    await PurgeAsync(index.Table.Keys.EntriesOf(name, spansPartitions: false), seen)
                        .ConfigureAwait(false);
                    await AdvanceAsync(seen, IndexState.Building).ConfigureAwait(false);
                    break;
                case { State: IndexState.Building } seen:
                    await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
                    if (!await AddEntriesAsync(index, seen).ConfigureAwait(false))
                        break;
                    return job.Report.ViolationCount == 0
                        ? seen
                        : throw new IndexBuildException($"{index}", job.Report);
                default:
                    throw new IndexNotReadyException($"{index} was dropped during its build: repeat the call");
            }
        }
    }

    public async Task DropAsync(ulong id)
    {
        while (true)
        {
            var lease = await job.ReadDefinitionAsync().ConfigureAwait(false);
            if (lease?.Definition.Indexes.GetValueOrDefault(name) is not { } seen || seen.Id != id)
                return;
            if (!seen.IsLive)
                await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
            if (seen.State == IndexState.Purging)
                await PurgeAsync(seen.SectionOf(new(job.Table, lease.Definition.IsPartitioned), name), seen)
                    .ConfigureAwait(false);
            await AdvanceAsync(seen, seen.NextStateOfDrop).ConfigureAwait(false);
        }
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

    private Task AdvanceAsync(IndexDefinition seen, IndexState? next) =>
        job.EditAsync(editor => editor.Indexes.AdvanceAsync(job.Table, name, seen, next));

    /// <inheritdoc cref="TableJob.ForEachBatchAsync" path="/returns"/>
    private async Task<bool> AddEntriesAsync(IndexSchema index, IndexDefinition seen)
    {
        var keys = index.Table.Keys;
        var check = new IndexCheck(index, repair: true, job.Cancellation);
        var checkpoint = keys.CheckpointOf(name, seen.Id);
        // A failed build has left no checkpoint, because the application may have corrected the function since.
        var isResumed =
            await job.Catalog.Client.GetAsync(checkpoint, job.Cancellation).ConfigureAwait(false) is not null;
        return (
                isResumed
                || await job.ForEachBatchAsync(index.Section.Bounds, HasState(seen), check.FindStaleAsync)
                    .ConfigureAwait(false)
            )
            && await job.ResumeAsync(checkpoint, keys.Records.Bounds, HasState(seen), check.FindMissingAsync)
                .ConfigureAwait(false);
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
