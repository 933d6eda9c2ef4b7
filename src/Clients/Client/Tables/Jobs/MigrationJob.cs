using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

/// <summary>Activates a program's migrations, or gives all records the form of the newest one.</summary>
internal sealed class MigrationJob(TableJob job, TableSchema table)
{
    private const string RewriteJobName = "$rewrite";

    private int Newest => table.Codec.Newest;

    /// <summary>
    /// Returns the definition for a job that all programs must agree with. Creates the table if need be.
    /// </summary>
    /// <exception cref="TableDefinitionException">The program's migrations are not the active ones.</exception>
    public static async Task<DefinitionLease> RequireActiveAsync(TableJob job, TableSchema table)
    {
        await job.ReadDefinitionAsync().ConfigureAwait(false);
        var lease = await job.Catalog.OpenAsync(table, job.Cancellation).ConfigureAwait(false);
        job.Catalog.Compare(table, lease).CheckReader();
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
            if (lease is null)
            {
                await job.Catalog.CreateAsync(table, job.Cancellation).ConfigureAwait(false);
                continue;
            }

            var seen = lease.Definition;
            if (seen.IsLost)
            {
                await ReadAllRecordsAsync(seen).ConfigureAwait(false);
                await job.EditAsync(editor => editor.AdoptAsync(table.FindRelated())).ConfigureAwait(false);
                continue;
            }

            job.Catalog.Compare(table, lease).CheckReader();
            seen.CheckIndexes(table);
            if (seen.Migration == Newest)
                return await FinishBuildsAsync(seen).ConfigureAwait(false);
            if (seen.RequiredMigration < Newest)
                await ShutOutOlderProgramsAsync(seen).ConfigureAwait(false);
            else
                await ActivateAsync(lease).ConfigureAwait(false);
        }
    }

    public async Task<TableReport> RewriteAsync()
    {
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

    /// <summary>Changes only the JSON, so it keeps the members that the class lacks.</summary>
    private async Task<TableReport> RewriteBatchAsync(ITransaction transaction, List<Pair> pairs)
    {
        var older = pairs.FindAll(pair => RecordCodec.Unmark(pair.Value).Form < Newest);
        var rows = table.ReadAll(older, transaction.Serializer).ToList();
        await TableTransaction
            .Of(transaction)
            .WriteAsync(plan => plan.RewriteAsync(table, rows, Upgrade), job.Cancellation)
            .ConfigureAwait(false);
        return new TableReport { Records = rows.Count };

        byte[] Upgrade(Row row) =>
            RecordCodec.Mark(Newest, table.Codec.Upgrade(row.Value, Newest, transaction.Serializer));
    }

    /// <summary>Finds a record that the program cannot read or index, while there is still a way back.</summary>
    private Task<bool> ReadAllRecordsAsync(TableDefinition seen)
    {
        var indexes = table.Indexes.FindAll(index =>
            seen.Indexes.GetValueOrDefault(index.Name) is { IsComplete: true }
        );
        return job.ForEachBatchAsync(table.Keys.Records.Bounds, IsUnchanged, (transaction, pairs) =>
        {
            var rows = table.ReadAll(pairs, transaction.Serializer).ToList();
            indexes.ForEach(index => rows.ForEach(row => index.EntriesOf(row)));
            if (seen.IsLost && table.ShapeFor(transaction.Serializer) is { } shape)
                rows.ForEach(row => CheckKnowsMembers(row, shape, transaction.Serializer));
            return Task.FromResult(new TableReport { Records = rows.Count });
        });

        bool IsUnchanged(TableDefinition now) =>
            now.RequiredMigration == seen.RequiredMigration && now.Defect == seen.Defect;
    }

    /// <summary>The class gives a lost table its new shape, so later writes would drop what it lacks.</summary>
    private void CheckKnowsMembers(Row row, RecordShape shape, ITikvSerializer serializer)
    {
        var stored = NamesIn(JsonNode.Parse(table.Codec.Upgrade(row.Value, Newest, serializer)));
        var known = NamesIn(JsonNode.Parse(table.Serialize(row.Record, serializer)));
        var declared = shape.Members.Keys.Select(RecordShape.JsonNameOf);
        if (stored.Except(known).Except(declared).FirstOrDefault() is { } name)
            throw new TableDefinitionException(
                $"record {row.Key} of table {table.Name} has the member \"{name}\", which class "
                    + $"{table.RecordType.Name} lacks: call MigrateAsync from a program that has it, or discard it with "
                    + "a migration's Remove"
            );

        static IEnumerable<string> NamesIn(JsonNode? node) =>
            node switch
            {
                JsonObject members => members.SelectMany(member => NamesIn(member.Value).Prepend(member.Key)),
                JsonArray items => items.SelectMany(NamesIn),
                _ => [],
            };
    }

    private async Task ShutOutOlderProgramsAsync(TableDefinition seen)
    {
        if (await ReadAllRecordsAsync(seen).ConfigureAwait(false))
            await job.EditAsync(editor => editor.ChangeAsync(table.Name, seen, now => now.RequiredMigration = Newest))
                .ConfigureAwait(false);
    }

    private async Task ActivateAsync(DefinitionLease lease)
    {
        await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
        var seen = lease.Definition;
        var changed = new List<IndexSchema>();
        foreach (var index in table.Indexes)
        {
            if (
                seen.Indexes.TryGetValue(index.Name, out var stored)
                && await HasChangedAsync(index, stored).ConfigureAwait(false)
            )
                changed.Add(index);
        }

        var shape = job.Catalog.Compare(table, lease).MigratedShape!.Copy();
        var own = table.ShapeFor(job.Catalog.Client.Serializer)!;
        // What the functions of the steps return has the shape that the class gives it.
        foreach (
            var path in shape.Members.Where(member => member.Value == RecordShape.Opaque).Select(m => m.Key).ToList()
        )
            shape.CopyFrom(own, path, path);
        await job.EditAsync(editor => editor.ChangeAsync(table.Name, seen, now => Activate(editor, now)))
            .ConfigureAwait(false);

        void Activate(DefinitionEditor editor, TableDefinition definition)
        {
            foreach (var (number, migration) in table.Codec.Migrations.Where(own => own.Key > definition.Migration))
                definition.Migrations[number] = migration.ToString();
            definition.Migration = Newest;
            definition.Shape = shape;
            definition.NewMembers.Clear();
            changed.ForEach(index => definition.Indexes[index.Name] = editor.NewIndex(index, IndexState.Announced));
        }
    }

    /// <summary>Returns whether an index has to be built again.</summary>
    private async Task<bool> HasChangedAsync(IndexSchema index, IndexDefinition stored)
    {
        var isSameIndex = (stored with { Type = index.Type.Name }).Matches(index);
        if (!isSameIndex || !(stored.IsComplete || stored.IsBeingBuilt))
            return false;
        if (stored.IsBeingBuilt || !stored.Matches(index))
            return true;
        var before = job.Report;
        await new IndexJob(job, index.Name).CompareAsync(index, stored, repair: false).ConfigureAwait(false);
        var hasChanged = job.Report.Differences > before.Differences;
        // The build finds them again.
        job.Report = before with { Records = job.Report.Records };
        return hasChanged;
    }

    private async Task<TableReport> FinishBuildsAsync(TableDefinition seen)
    {
        // This also tells older programs of the class's new members, which a first write would have to wait for.
        await job.Catalog.OpenAsync(table, job.Cancellation).ConfigureAwait(false);
        foreach (var index in table.Indexes.Where(index => seen.Find(index) is { IsBeingBuilt: true }))
            await new IndexJob(job, index.Name).BuildAsync(index).ConfigureAwait(false);
        return job.Report;
    }
}
