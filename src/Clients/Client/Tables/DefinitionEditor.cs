using System.Text.Json;

namespace TiKvActors.Client.Tables;

/// <summary>Changes the definitions of tables in one transaction.</summary>
internal sealed class DefinitionEditor(ITransaction transaction, CancellationToken cancellation)
{
    /// <summary>Creates those of the tables that have no keys.</summary>
    /// <param name="migrated">The one whose migrations are to be active; null if none.</param>
    public async Task CreateAsync(List<TableSchema> tables, TableSchema? migrated)
    {
        var created = new List<TableSchema>();
        foreach (var table in tables)
        {
            if (await ReadAsync(table.Name).ConfigureAwait(false) is not null)
                continue;
            var older = table == migrated ? null : FindOlderForm(table);
            await DefineAsync(table, older ?? NewDefinition(table, table.Codec.Newest)).ConfigureAwait(false);
            created.Add(table);
        }

        foreach (var index in created.SelectMany(table => table.Indexes).Where(index => index.IsCreatedWithTable))
        {
            var hasOlderParent = index.Parent is not null && !created.Contains(index.Parent);
            await AddAsync(index, hasOlderParent ? IndexState.New : IndexState.Ready).ConfigureAwait(false);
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
            if (await ReadAsync(table.Name).ConfigureAwait(false) is not { IsLost: true })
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
            await AddAsync(index, IndexState.Announced).ConfigureAwait(false);

        // This program may not declare all children.
        var all = StoredTable.ListAsync(StoredTable.ReaderOf(transaction), StoredTable.AllKeys, cancellation);
        foreach (
            var child in await all.Where(child => child.Defect is null).ToListAsync(cancellation).ConfigureAwait(false)
        )
        {
            foreach (var parent in adopted)
                await RelinkAsync(child.Name, parent.Name).ConfigureAwait(false);
        }
    }

    /// <summary>Begins the build of an index, unless another program has revised the definition since it was seen.</summary>
    /// <returns>Its stored name; null if nothing has changed.</returns>
    public async Task<string?> AnnounceAsync(IndexSchema index, TableDefinition seen) =>
        (await ReadUsableAsync(index.Table.Name).ConfigureAwait(false)).Revision == seen.Revision
            ? await AddAsync(index, IndexState.Announced).ConfigureAwait(false)
            : null;

    /// <summary>Changes an index's state, unless another program has done so since it was seen.</summary>
    /// <param name="next">Null removes the index.</param>
    public async Task AdvanceAsync(string table, string index, IndexDefinition seen, IndexState? next)
    {
        var definition = await ReadUsableAsync(table).ConfigureAwait(false);
        if (definition.Indexes.GetValueOrDefault(index) != seen)
            return;
        if (next is null)
            definition.Indexes.Remove(index);
        else
            definition.Indexes[index] = seen with { State = next.Value };
        await ReviseAsync(table, definition).ConfigureAwait(false);
        await DeleteAsync(new TableKeys(table, definition.IsPartitioned).CheckpointOf(index, seen.Id))
            .ConfigureAwait(false);
        if (next == IndexState.Purging && seen.Parent is not null)
            await UnlinkAsync(seen.Parent, $"{table}.{index}").ConfigureAwait(false);
    }

    /// <summary>Makes filled indexes ready, and retires those that they replace.</summary>
    /// <inheritdoc cref="IndexChange.ReplaceAsync" path="/param[@name='activate']|/returns"/>
    public async Task<bool> SwitchAsync(
        TableSchema table,
        List<(string Name, IndexDefinition Seen)> built,
        Func<TableDefinition, bool>? activate
    )
    {
        var definition = await ReadUsableAsync(table.Name).ConfigureAwait(false);
        var indexes = definition.Indexes;
        if (
            built.Exists(own => indexes.GetValueOrDefault(own.Name) != own.Seen)
            || activate?.Invoke(definition) == false
        )
            return false;
        foreach (var (name, seen) in built.Where(own => own.Seen.IsBeingBuilt))
        {
            foreach (
                var (old, index) in definition
                    .Named(TableDefinition.NameOf(name))
                    .Where(old => old.Value.IsComplete)
                    .ToList()
            )
                indexes[old] = index with { State = IndexState.Retiring };
            indexes[name] = seen with { State = IndexState.Ready };
            await DeleteAsync(table.Keys.CheckpointOf(name, seen.Id)).ConfigureAwait(false);
        }

        // Other builds have the entries of the records as they were before the migration.
        foreach (var (name, index) in indexes.Where(index => activate is not null && index.Value.IsBeingBuilt).ToList())
        {
            indexes[name] = index with { Id = transaction.StartTimestamp, State = IndexState.Announced };
            await DeleteAsync(table.Keys.CheckpointOf(name, index.Id)).ConfigureAwait(false);
        }

        await EndChangeAsync(table, definition).ConfigureAwait(false);
        return true;
    }

    /// <inheritdoc cref="IndexChange.AbandonAsync"/>
    public async Task AbandonAsync(TableSchema table, List<IndexSchema> building, bool isMigration)
    {
        var definition = await ReadUsableAsync(table.Name).ConfigureAwait(false);
        foreach (var index in building)
        {
            var name = index.StoredName;
            if (definition.Indexes.GetValueOrDefault(name) is not { IsBeingBuilt: true } stored)
                continue;
            await DeleteAsync(table.Keys.CheckpointOf(name, stored.Id)).ConfigureAwait(false);
            if (definition.IsReplacement(name))
                definition.Indexes[name] = stored with { State = IndexState.Draining };
            else
                await PutSamplesAsync(index, stored, definition, hasFailed: true).ConfigureAwait(false);
        }

        if (isMigration)
            definition.RequiredMigration = definition.Migration;
        await EndChangeAsync(table, definition).ConfigureAwait(false);
    }

    /// <summary>Takes back all changes of a table if their jobs have shown no sign of life.</summary>
    /// <returns>False if nothing has changed.</returns>
    public async Task<bool> AbandonIfStaleAsync(TableSchema table)
    {
        var definition = await ReadUsableAsync(table.Name).ConfigureAwait(false);
        var end = await transaction.GetAsync(table.Keys.Heartbeat, cancellation).ConfigureAwait(false);
        // The end of another change may have deleted it, so the time counts from now.
        if (end is null)
            await transaction
                .PutAsync(table.Keys.Heartbeat, TableJob.HeartbeatAt(transaction.ReadTimestamp), cancellation)
                .ConfigureAwait(false);
        if (end is null || TupleKey.FromBytes(end).Get<ulong>(0) > transaction.ReadTimestamp)
            return false;
        foreach (var name in definition.Indexes.Keys.Where(definition.IsReplacement).ToList())
            definition.Indexes[name] = definition.Indexes[name] with { State = IndexState.Draining };
        definition.RequiredMigration = definition.Migration;
        await EndChangeAsync(table, definition).ConfigureAwait(false);
        return true;
    }

    /// <inheritdoc cref="IndexMatcher.UpdateSamplesAsync"/>
    public async Task UpdateSamplesAsync(IndexMap map)
    {
        var definition = await ReadUsableAsync(map.Table.Name).ConfigureAwait(false);
        foreach (var name in definition.Revision == map.Definition.Revision ? map.OutdatedSamples : [])
        {
            if (map.Stored.Find(stored => stored.Name == name) is { Schema: { } index } stored)
                await PutSamplesAsync(index, stored.Definition, definition).ConfigureAwait(false);
            else
                await DeleteAsync(map.Table.Keys.SamplesOf(name)).ConfigureAwait(false);
        }
    }

    /// <summary>Gives an index samples without records if it has none, so that programs can tell that it was dropped.</summary>
    public async Task EnsureSamplesAsync(string table, string index)
    {
        var definition = await ReadUsableAsync(table).ConfigureAwait(false);
        var key = new TableKeys(table, definition.IsPartitioned).SamplesOf(index);
        if (
            definition.Indexes.GetValueOrDefault(index) is { } stored
            && await transaction.GetAsync(key, cancellation).ConfigureAwait(false) is null
        )
            await transaction
                .PutAsync(key, new IndexSamples(stored.Id, stored.Number, Form: 0, []).ToJson(), cancellation)
                .ConfigureAwait(false);
    }

    /// <summary>Restores the references that a parent has forgotten. A build must then look for orphans.</summary>
    public async Task RelinkAsync(string table, string parent)
    {
        var references = (await ReadAsync(table).ConfigureAwait(false))?.Indexes ?? [];
        foreach (var (name, stored) in references.Where(own => own.Value.IsLive && own.Value.Parent == parent))
        {
            var wasForgotten = await LinkAsync(parent, $"{table}.{name}").ConfigureAwait(false);
            if (!wasForgotten || stored.State == IndexState.Announced)
                continue;
            var child = await ReadUsableAsync(table).ConfigureAwait(false);
            child.Indexes[name] = stored with { Id = transaction.StartTimestamp, State = IndexState.Building };
            await ReviseAsync(table, child).ConfigureAwait(false);
        }
    }

    /// <summary>Removes a parent's links to the references of a name that its child doesn't have.</summary>
    /// <returns>False if it had none.</returns>
    public async Task<bool> ForgetAsync(string parent, string table, string reference)
    {
        var child = await ReadAsync(table).ConfigureAwait(false);
        var hasChanged = false;
        foreach (var link in (await ReadAsync(parent).ConfigureAwait(false))?.Children ?? [])
        {
            if (
                link.Split('.', 2) is [var owner, var name]
                && owner == table
                && TableDefinition.NameOf(name) == reference
                && child?.Indexes.ContainsKey(name) != true
            )
                hasChanged |= await UnlinkAsync(parent, link).ConfigureAwait(false);
        }

        return hasChanged;
    }

    /// <summary>Tells a parent that a reference to it no longer exists.</summary>
    /// <returns>False if it knew of none.</returns>
    private async Task<bool> UnlinkAsync(string parent, string reference)
    {
        if (
            await ReadAsync(parent).ConfigureAwait(false) is not { } definition
            || !definition.Children.Remove(reference)
        )
            return false;
        await ReviseAsync(parent, definition).ConfigureAwait(false);
        return true;
    }

    /// <summary>Adds the members that only this program has so far.</summary>
    public async Task AddMembersAsync(TableSchema table)
    {
        var definition = await ReadUsableAsync(table.Name).ConfigureAwait(false);
        var compatibility = new Compatibility(table, definition, transaction.Serializer);
        if (compatibility.NewMembers.Count == 0)
            return;
        definition.Shape = compatibility.Extend(transaction.StartTimestamp);
        definition.NewMembers.AddRange(compatibility.NewMembers);
        await ReviseAsync(table.Name, definition).ConfigureAwait(false);
    }

    /// <summary>
    /// Lets programs use the new members and references of a revision, because all of them know it now.
    /// </summary>
    public async Task SettleAsync(string table, TableDefinition seen)
    {
        var definition = await ReadUsableAsync(table).ConfigureAwait(false);
        if (definition.NewMembers.RemoveAll(seen.NewMembers.Contains) > 0)
            await WriteAsync(table, definition).ConfigureAwait(false);
        foreach (var (name, index) in seen.Indexes.Where(index => index.Value.State == IndexState.New))
            await AdvanceAsync(table, name, index, IndexState.Ready).ConfigureAwait(false);
    }

    /// <summary>
    /// Adds one of the <see cref="TableDefinition.DeletionIntents"/>, and removes those that have ended.
    /// </summary>
    /// <param name="duration">A difference of timestamps.</param>
    public async Task AddIntentAsync(string table, TupleKey record, ulong duration)
    {
        if (await ReadAsync(table).ConfigureAwait(false) is not { Defect: null } definition)
            return;
        var now = transaction.ReadTimestamp;
        definition.DeletionIntents = definition.DeletionIntents.Where(intent => intent.Value > now).ToDictionary();
        if (definition.DeletionIntents.TryAdd(record.ToString(), now + duration))
            await WriteAsync(table, definition).ConfigureAwait(false);
    }

    /// <summary>Closes a table to all programs, and tells its parents that it is gone.</summary>
    /// <exception cref="TableDefinitionException">Another table refers to it.</exception>
    public async Task BeginDropAsync(string table)
    {
        if (await ReadAsync(table).ConfigureAwait(false) is not { IsDropping: false } definition)
            return;
        if (definition.Children.Find(child => !child.StartsWith($"{table}.", StringComparison.Ordinal)) is { } other)
            throw new TableDefinitionException(
                $"table {table} cannot be dropped, because the reference {other} points to it: drop table "
                    + $"{other.Split('.')[0]} first, or call this table's DropIndexAsync with \"{string.Join('.', other.Split('.')[..2])}\""
            );
        foreach (var (name, index) in definition.Indexes.Where(index => index.Value.Parent is not null))
            await UnlinkAsync(index.Parent!, $"{table}.{name}").ConfigureAwait(false);
        var dropping = new TableDefinition { IsDropping = true };
        await ReviseAsync(table, dropping).ConfigureAwait(false);
    }

    /// <summary>Changes a definition, unless another program has revised it since it was seen.</summary>
    public async Task ChangeAsync(string table, TableDefinition seen, Action<TableDefinition> change)
    {
        var definition = await ReadUsableAsync(table).ConfigureAwait(false);
        if (definition.Revision != seen.Revision)
            return;
        change(definition);
        await ReviseAsync(table, definition).ConfigureAwait(false);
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
        await ReviseAsync(table.Name, definition).ConfigureAwait(false);
        foreach (var child in table.Children.Select(reference => reference.Table.Name).Distinct())
            await RelinkAsync(child, table.Name).ConfigureAwait(false);
    }

    /// <returns>The index's stored name.</returns>
    private async Task<string> AddAsync(IndexSchema index, IndexState state)
    {
        var definition = await ReadUsableAsync(index.Table.Name).ConfigureAwait(false);
        var name = index.Name;
        for (var number = 2; definition.Indexes.ContainsKey(name); number++)
            name = $"{index.Name}.{number}";
        var stored = new IndexDefinition(
            transaction.StartTimestamp,
            state,
            index.Type.Name,
            index.IsUnique,
            index.Parent?.Name,
            index.IsCovering,
            index.IsExpiry,
            index.Version == 1 ? null : index.Version
        );
        definition.Indexes[name] = stored;
        await ReviseAsync(index.Table.Name, definition).ConfigureAwait(false);
        // Otherwise older programs could not read the samples.
        if (definition.RequiredMigration == index.Table.Codec.Newest && index.Table.OwnSerializer is null)
            await PutSamplesAsync(index.StoredAs(name), stored, definition).ConfigureAwait(false);
        if (index.Parent is not null)
            await LinkAsync(index.Parent.Name, index.StoredAs(name).Link).ConfigureAwait(false);
        return name;
    }

    private Task PutSamplesAsync(
        IndexSchema index,
        IndexDefinition stored,
        TableDefinition definition,
        bool hasFailed = false
    )
    {
        var samples = IndexSamples.Make(index, stored.Id, definition.Shape, transaction.Serializer) with
        {
            HasFailed = hasFailed,
        };
        return transaction.PutAsync(index.Table.Keys.SamplesOf(index.StoredName), samples.ToJson(), cancellation);
    }

    private async Task EndChangeAsync(TableSchema table, TableDefinition definition)
    {
        await ReviseAsync(table.Name, definition).ConfigureAwait(false);
        if (!definition.IsChanging)
            await DeleteAsync(table.Keys.Heartbeat).ConfigureAwait(false);
    }

    private Task DeleteAsync(TupleKey key) => transaction.DeleteAsync(key, cancellation);

    /// <returns>False if the parent knew the reference already.</returns>
    private async Task<bool> LinkAsync(string parent, string reference)
    {
        var definition = await ReadUsableAsync(parent).ConfigureAwait(false);
        if (definition.Children.Contains(reference))
            return false;
        definition.Children.Add(reference);
        await ReviseAsync(parent, definition).ConfigureAwait(false);
        return true;
    }

    private Task<TableDefinition?> ReadAsync(string table) =>
        TableDefinition.ReadAsync(transaction, table, cancellation);

    private async Task<TableDefinition> ReadUsableAsync(string table)
    {
        var definition = await ReadAsync(table).ConfigureAwait(false);
        return definition is { Defect: null }
            ? definition
            : throw new TableDefinitionException(definition?.Defect ?? $"table {table} was dropped");
    }

    /// <summary>Writes a definition by which transactions cannot extend their leases on the earlier one.</summary>
    private Task ReviseAsync(string table, TableDefinition definition)
    {
        definition.Revision = transaction.StartTimestamp;
        return WriteAsync(table, definition);
    }

    private Task WriteAsync(string table, TableDefinition definition)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(definition, TableJson.Default.TableDefinition);
        return transaction.PutAsync(TableKeys.DefinitionOf(table), json, cancellation);
    }
}
