namespace TiKvActors.Client.Tables;

/// <summary>Activates a program's migrations, or gives all records the form of the newest one.</summary>
internal sealed class MigrationJob(TableJob job, TableSchema table)
{
    private const string RewriteJobName = "$rewrite";

    private int Newest => table.Codec.Newest;

    /// <summary>Returns the definition for a job that all programs must agree with.</summary>
    /// <exception cref="TableDefinitionException">The program's migrations are not the active ones.</exception>
    public static async Task<DefinitionLease> RequireActiveAsync(TableJob job, TableSchema table)
    {
        await job.ReadDefinitionAsync().ConfigureAwait(false);
        var lease = await job.Catalog.OpenAsync(table, job.Cancellation).ConfigureAwait(false);
        job.Catalog.Compare(table, lease).CheckReader();
        if (lease.Definition.RequiredMigration > table.Codec.Newest)
            throw new TableDefinitionException(table.Codec.OutdatedError(lease.Definition.RequiredMigration));
        if (lease.Definition.Migration < table.Codec.Newest)
            throw new TableDefinitionException(
                $"Migration({table.Codec.Newest}) of table {table.Name} is not active: call its MigrateAsync first"
            );
        return lease;
    }

    public async Task<TableReport> MigrateAsync()
    {
        while (true)
        {
            var lease = await job.ReadDefinitionAsync().ConfigureAwait(false);
            // The table may have been dropped on purpose.
            if (lease is null && Newest == 0)
                return job.Report;
            if (lease is null)
                await job.Catalog.CreateAsync(table, job.Cancellation, activates: true).ConfigureAwait(false);
            else if (lease.Definition.IsLost)
                await AdoptionJob.RunAsync(job, table).ConfigureAwait(false);
            else if (await TakeNextStepAsync(lease).ConfigureAwait(false) is { } report)
                return report;
        }
    }

    public async Task<TableReport> RewriteAsync()
    {
        if (await job.ReadDefinitionAsync().ConfigureAwait(false) is null)
            return job.Report;
        var lease = await RequireActiveAsync(job, table).ConfigureAwait(false);
        var checkpoint = table.Keys.CheckpointOf(RewriteJobName, (ulong)Newest);
        while (lease.Definition.OldestForm < Newest)
        {
            // A program with an older lease may still write the form before the migration.
            await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
            var seen = lease.Definition;
            if (
                await job.ResumeAsync(checkpoint, table.Keys.Records.Bounds, NeedsRewrite, RewriteBatchAsync)
                    .ConfigureAwait(false)
            )
                await job.EditAsync(editor => editor.ChangeAsync(table.Name, seen, ForgetOlderForms))
                    .ConfigureAwait(false);
            lease = await RequireActiveAsync(job, table).ConfigureAwait(false);
        }

        if (Newest > 0)
            await job
                .Catalog.RunAsync(t => t.DeleteAsync(checkpoint, job.Cancellation), job.Cancellation)
                .ConfigureAwait(false);
        return job.Report;

        bool NeedsRewrite(TableDefinition now) => now.Migration == Newest && now.OldestForm < Newest;

        void ForgetOlderForms(TableDefinition definition)
        {
            definition.OldestForm = Newest;
            definition.Migrations.Clear();
        }
    }

    /// <returns>Null unless that was the last one.</returns>
    private async Task<TableReport?> TakeNextStepAsync(DefinitionLease lease)
    {
        job.Catalog.Compare(table, lease).CheckReader();
        var map = await job.Catalog.MatcherOf(table).MapAsync(lease, job.Cancellation).ConfigureAwait(false);
        if (
            map.Stored.Find(stored => stored is { Schema: null, Differs: false, Definition.IsComplete: true }) is
            { } unknown
        )
            throw new TableDefinitionException(unknown.Error!);
        var seen = lease.Definition;
        if (seen.Migration == Newest)
            return await FinishAsync(map).ConfigureAwait(false);
        if (map.IsShutOut)
            throw new TableDefinitionException(map.FindWriteError()!);
        if (seen.RequiredMigration < Newest)
            await ShutOutOlderProgramsAsync(seen).ConfigureAwait(false);
        else
            await ActivateAsync(map, lease).ConfigureAwait(false);
        return null;
    }

    /// <summary>Changes only the JSON, so it keeps the members that the class lacks.</summary>
    private async Task<TableReport> RewriteBatchAsync(ITransaction transaction, List<Pair> pairs)
    {
        var older = pairs.FindAll(pair => RecordCodec.Unmark(pair.Value).Form < Newest);
        var rows = table.ReadAll(older, transaction.Serializer).ToList();
        await TableTransaction
            .Of(transaction)
            .WriteAsync(plan => plan.ReplaceAsync(table, rows.ConvertAll(Upgrade)), job.Cancellation)
            .ConfigureAwait(false);
        return new TableReport { Records = rows.Count };

        (Row?, Row?) Upgrade(Row row)
        {
            var value = RecordCodec.Mark(Newest, table.Codec.Upgrade(row.Value, Newest, transaction.Serializer));
            return (row, row with { Value = value });
        }
    }

    /// <summary>Finds a record that the program cannot read or index, before anything changes.</summary>
    private Task<bool> ReadAllRecordsAsync(TableDefinition seen)
    {
        var indexes = table.Indexes.FindAll(index => seen.FindComplete(index.Name)?.Number == index.Version);
        return job.ForEachBatchAsync(table.Keys.Records.Bounds, IsUnchanged, (transaction, pairs) =>
        {
            var rows = table.ReadAll(pairs, transaction.Serializer).ToList();
            indexes.ForEach(index => rows.ForEach(row => index.EntriesOf(row)));
            return Task.FromResult(new TableReport { Records = rows.Count });
        });

        bool IsUnchanged(TableDefinition now) =>
            now.RequiredMigration == seen.RequiredMigration && now.Defect == seen.Defect;
    }

    private async Task ShutOutOlderProgramsAsync(TableDefinition seen)
    {
        if (!await ReadAllRecordsAsync(seen).ConfigureAwait(false))
            return;
        await job.BeginChangeAsync(table).ConfigureAwait(false);
        await job.EditAsync(editor => editor.ChangeAsync(table.Name, seen, now => now.RequiredMigration = Newest))
            .ConfigureAwait(false);
    }

    /// <summary>Builds the indexes whose entries change, and activates the migrations together with them.</summary>
    private async Task ActivateAsync(IndexMap map, DefinitionLease lease)
    {
        var change = new IndexChange(job, table);
        var changed = new List<IndexSchema>();
        var seen = lease.Definition;
        await job.BeginChangeAsync(table).ConfigureAwait(false);
        await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
        try
        {
            // Older programs have written until now.
            if (!await ReadAllRecordsAsync(seen).ConfigureAwait(false))
                return;
            foreach (var stored in map.Stored.Where(stored => stored.Definition.IsComplete))
            {
                if (await HasChangedAsync(stored).ConfigureAwait(false))
                    changed.Add(stored.Schema?.Declared ?? SuccessorOf(stored));
            }
        }
        catch (Exception e) when (IndexChange.IsCausedByRecords(e))
        {
            await change.AbandonAsync([], isMigration: true).ConfigureAwait(false);
            throw;
        }

        await change.ReplaceAsync(changed, seen, Activate).ConfigureAwait(false);

        bool Activate(TableDefinition now)
        {
            // If the change was undone in between, older programs may have written again.
            var isChecked =
                changed.Count == 0 ? now.Revision == seen.Revision : CompleteIn(now).SetEquals(CompleteIn(seen));
            if (!isChecked || now.RequiredMigration != Newest || now.Migration == Newest)
                return false;
            new Compatibility(table, now, job.Catalog.Client.Serializer).Activate();
            return true;
        }

        static HashSet<(string, ulong)> CompleteIn(TableDefinition definition) =>
            [.. definition.Indexes.Where(index => index.Value.IsComplete).Select(index => (index.Key, index.Value.Id))];
    }

    private IndexSchema SuccessorOf(MappedIndex stored)
    {
        var name = TableDefinition.NameOf(stored.Name);
        return table.FindIndex(name, stored.Definition.Number)
            ?? table.NewestIndexes.First(index => index.Name == name);
    }

    /// <summary>Returns whether the migrated records have other entries than an index.</summary>
    private async Task<bool> HasChangedAsync(MappedIndex stored)
    {
        if (stored.Schema is not { } index)
            return true;
        var before = job.Report;
        await new IndexJob(job, stored.Name)
            .CompareAsync(index, stored.Definition, repair: false)
            .ConfigureAwait(false);
        var hasChanged = job.Report.Differences > before.Differences;
        // The build finds them again.
        job.Report = before with { Records = job.Report.Records };
        return hasChanged;
    }

    /// <summary>Finishes the builds and the drops that have begun.</summary>
    private async Task<TableReport> FinishAsync(IndexMap map)
    {
        job.EndChange();
        var change = new IndexChange(job, table);
        foreach (var index in table.NewestIndexes)
        {
            var begun = map.Stored.Find(stored =>
                TableDefinition.NameOf(stored.Name) == index.Name && stored.Definition.IsBeingBuilt
            );
            if (begun is not null && (begun.Schema is not null || map.FindComplete(index.Name) is null))
                await change.BuildAsync(begun.Schema?.Declared ?? index).ConfigureAwait(false);
            await change.FinishDropsAsync(index.Name).ConfigureAwait(false);
        }

        // This tells older programs of the class's new members, which a first write would have to wait for.
        await WriteRules.OpenAsync(job.Catalog, table, isDeletion: false, job.Cancellation).ConfigureAwait(false);
        return job.Report;
    }
}
