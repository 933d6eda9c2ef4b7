namespace TiKvActors.Client.Tables;

/// <summary>Gives tables their first definitions, in the transaction of an editor.</summary>
internal sealed class TableCreator(DefinitionEditor editor, ITransaction transaction, CancellationToken cancellation)
{
    /// <summary>Creates those of the tables that have no keys.</summary>
    /// <param name="migrated">The one whose migrations are to be active; null if none.</param>
    public async Task CreateAsync(List<TableSchema> tables, TableSchema? migrated)
    {
        var created = new List<TableSchema>();
        foreach (var table in tables)
        {
            if (await editor.ReadAsync(table.Name).ConfigureAwait(false) is not null)
                continue;
            var older = table == migrated ? null : FindOlderForm(table);
            await DefineAsync(table, older ?? NewDefinition(table, table.Codec.Newest)).ConfigureAwait(false);
            created.Add(table);
        }

        foreach (var index in created.SelectMany(table => table.Indexes).Where(index => index.IsCreatedWithTable))
        {
            var hasOlderParent = index.Parent is not null && !created.Contains(index.Parent);
            await editor
                .Indexes.AddAsync(index, hasOlderParent ? IndexState.New : IndexState.Ready)
                .ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Gives new definitions to those of the tables that have lost theirs. Their indexes have to be built.
    /// </summary>
    public async Task AdoptAsync(List<TableSchema> tables)
    {
        var adopted = new List<TableSchema>();
        foreach (var table in tables)
        {
            if (await editor.ReadAsync(table.Name).ConfigureAwait(false) is not { IsLost: true })
                continue;
            var definition = NewDefinition(table, table.Codec.Newest);
            definition.OldestForm = OldestFormOf(table);
            definition.Migrations = table
                .Codec.Migrations.Where(own => own.Key > definition.OldestForm)
                .ToDictionary(own => own.Key, own => $"{own.Value}");
            await DefineAsync(table, definition).ConfigureAwait(false);
            // The first tables kept their checkpoints there.
            await transaction
                .DeletePrefixAsync(new TupleKey($"table-build:{table.Name}"), cancellation)
                .ConfigureAwait(false);
            adopted.Add(table);
        }

        await CreateAsync(tables, migrated: null).ConfigureAwait(false);
        foreach (var index in adopted.SelectMany(table => table.NewestIndexes))
            await editor.Indexes.AddAsync(index, IndexState.Announced).ConfigureAwait(false);

        // This program may not declare all children.
        var all = StoredTable.ListAsync(StoredTable.ReaderOf(transaction), StoredTable.AllKeys, cancellation);
        foreach (
            var child in await all.Where(child => child.Defect is null).ToListAsync(cancellation).ConfigureAwait(false)
        )
        {
            foreach (var parent in adopted)
                await editor.Indexes.RelinkAsync(child.Name, parent.Name).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the oldest form whose records the program can read.</summary>
    private static int OldestFormOf(TableSchema table)
    {
        var form = table.Codec.Newest;
        while (table.Codec.Migrations.GetValueOrDefault(form) is { Steps.Count: > 0 })
            form--;
        return form;
    }

    private TableDefinition NewDefinition(TableSchema table, int form) =>
        new()
        {
            Key = table.KeyType.Name,
            IsPartitioned = table.Keys.IsPartitioned,
            Shape = form == table.Codec.Newest ? table.ShapeFor(transaction.Serializer) : null,
            Migration = form,
            RequiredMigration = form,
            OldestForm = form,
        };

    /// <summary>
    /// Returns a definition with the oldest form that the program can write, because older releases may be running.
    /// Null if it can write only its own.
    /// </summary>
    private TableDefinition? FindOlderForm(TableSchema table)
    {
        for (var form = OldestFormOf(table); form < table.Codec.Newest; form++)
        {
            var definition = NewDefinition(table, form);
            var compatibility = new Compatibility(table, definition, transaction.Serializer);
            if (compatibility is not { ReadError: null, PendingError: null })
                continue;
            definition.Shape = compatibility.Extend(timestamp: 0);
            // Older releases have the removed members, under the names that earlier steps have changed.
            var removed = new RecordShape();
            foreach (var step in Enumerable.Reverse(table.Codec.StepsBetween(form, table.Codec.Newest)))
                (step.Kind == StepKind.Remove ? step with { Kind = StepKind.Add } : step.Inverse)?.Apply(removed);
            foreach (var (path, kind) in removed.Members)
                definition.Shape.Members.TryAdd(path, kind);
            return definition;
        }

        return null;
    }

    private async Task DefineAsync(TableSchema table, TableDefinition definition)
    {
        await editor.ReviseAsync(table.Name, definition).ConfigureAwait(false);
        foreach (var child in table.Children.Select(reference => reference.Table.Name).Distinct())
            await editor.Indexes.RelinkAsync(child, table.Name).ConfigureAwait(false);
    }
}
