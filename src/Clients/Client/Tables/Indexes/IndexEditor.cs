namespace TiKvActors.Client.Tables;

/// <summary>
/// Changes the indexes of definitions, with their samples and links, in the transaction of an editor.
/// </summary>
internal sealed class IndexEditor(DefinitionEditor editor, ITransaction transaction, CancellationToken cancellation)
{
    /// <summary>
    /// Begins the build of an index, unless another program has revised the definition since it was seen.
    /// </summary>
    /// <returns>Its stored name; null if nothing has changed.</returns>
    public async Task<string?> AnnounceAsync(IndexSchema index, TableDefinition seen) =>
        (await editor.ReadUsableAsync(index.Table.Name).ConfigureAwait(false)).Revision == seen.Revision
            ? await AddAsync(index, IndexState.Announced).ConfigureAwait(false)
            : null;

    /// <summary>Adds an index for which no record has entries yet, unless it exists.</summary>
    public async Task AddEmptyAsync(IndexSchema index)
    {
        if ((await editor.ReadUsableAsync(index.Table.Name).ConfigureAwait(false)).FindComplete(index.Name) is null)
            await AddAsync(index, IndexState.New).ConfigureAwait(false);
    }

    /// <summary>Changes an index's state, unless another program has done so since it was seen.</summary>
    /// <param name="next">Null removes the index.</param>
    public async Task AdvanceAsync(string table, string index, IndexDefinition seen, IndexState? next)
    {
        var definition = await editor.ReadUsableAsync(table).ConfigureAwait(false);
        if (definition.Indexes.GetValueOrDefault(index) != seen)
            return;
        if (next is null)
            definition.Indexes.Remove(index);
        else
            definition.Indexes[index] = seen with { State = next.Value };
        await editor.ReviseAsync(table, definition).ConfigureAwait(false);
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
        var definition = await editor.ReadUsableAsync(table.Name).ConfigureAwait(false);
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
        var definition = await editor.ReadUsableAsync(table.Name).ConfigureAwait(false);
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

    /// <summary>Takes back the failed builds of indexes that replace none.</summary>
    /// <returns>False if none of them has failed.</returns>
    public async Task<bool> AbandonFailedAsync(TableSchema table, List<MappedIndex> indexes)
    {
        var hasChanged = false;
        foreach (var (name, seen, _) in indexes.Where(index => index.Definition.IsBeingBuilt))
        {
            var key = table.Keys.SamplesOf(name);
            if (
                await IndexSamples.ReadAsync(transaction, key, cancellation).ConfigureAwait(false)
                is not { HasFailed: true }
            )
                continue;
            await AdvanceAsync(table.Name, name, seen, IndexState.Draining).ConfigureAwait(false);
            // If the samples stayed, programs would take the index for dropped, and write without its constraint.
            await DeleteAsync(key).ConfigureAwait(false);
            hasChanged = true;
        }

        return hasChanged;
    }

    /// <summary>Forgets that a build has failed, because it runs again.</summary>
    public async Task ResumeAsync(IndexSchema index)
    {
        var key = index.Table.Keys.SamplesOf(index.StoredName);
        if (
            await IndexSamples.ReadAsync(transaction, key, cancellation).ConfigureAwait(false) is
            { HasFailed: true } samples
        )
            await transaction
                .PutAsync(key, (samples with { HasFailed = false }).ToJson(), cancellation)
                .ConfigureAwait(false);
    }

    /// <summary>Takes back all changes of a table if their jobs have shown no sign of life.</summary>
    /// <returns>False if nothing has changed.</returns>
    public async Task<bool> AbandonIfStaleAsync(TableSchema table)
    {
        var definition = await editor.ReadUsableAsync(table.Name).ConfigureAwait(false);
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
        var definition = await editor.ReadUsableAsync(map.Table.Name).ConfigureAwait(false);
        foreach (var name in definition.Revision == map.Definition.Revision ? map.OutdatedSamples : [])
        {
            if (map.Stored.Find(stored => stored.Name == name) is { Schema: { } index } stored)
                await PutSamplesAsync(index, stored.Definition, definition).ConfigureAwait(false);
            else
                await DeleteAsync(map.Table.Keys.SamplesOf(name)).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Gives an index samples without records if it has none, so that programs can tell that it was dropped.
    /// </summary>
    public async Task EnsureSamplesAsync(string table, string index)
    {
        var definition = await editor.ReadUsableAsync(table).ConfigureAwait(false);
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
        var references = (await editor.ReadAsync(table).ConfigureAwait(false))?.Indexes ?? [];
        foreach (var (name, stored) in references.Where(own => own.Value.IsLive && own.Value.Parent == parent))
        {
            var wasForgotten = await LinkAsync(parent, $"{table}.{name}").ConfigureAwait(false);
            if (!wasForgotten || stored.State == IndexState.Announced)
                continue;
            var child = await editor.ReadUsableAsync(table).ConfigureAwait(false);
            child.Indexes[name] = stored with { Id = transaction.StartTimestamp, State = IndexState.Building };
            await editor.ReviseAsync(table, child).ConfigureAwait(false);
        }
    }

    /// <summary>Removes a parent's links to the references of a name that its child doesn't have.</summary>
    /// <returns>False if it had none.</returns>
    public async Task<bool> ForgetAsync(string parent, string table, string reference)
    {
        var child = await editor.ReadAsync(table).ConfigureAwait(false);
        var hasChanged = false;
        foreach (var link in (await editor.ReadAsync(parent).ConfigureAwait(false))?.Children ?? [])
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
    public async Task<bool> UnlinkAsync(string parent, string reference)
    {
        if (
            await editor.ReadAsync(parent).ConfigureAwait(false) is not { } definition
            || !definition.Children.Remove(reference)
        )
            return false;
        await editor.ReviseAsync(parent, definition).ConfigureAwait(false);
        return true;
    }

    /// <returns>The index's stored name.</returns>
    public async Task<string> AddAsync(IndexSchema index, IndexState state)
    {
        var definition = await editor.ReadUsableAsync(index.Table.Name).ConfigureAwait(false);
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
        await editor.ReviseAsync(index.Table.Name, definition).ConfigureAwait(false);
        // Otherwise older programs could not read the samples.
        if (definition.RequiredMigration == index.Table.Codec.Newest && index.Table.ChecksEntries)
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
        await editor.ReviseAsync(table.Name, definition).ConfigureAwait(false);
        if (!definition.IsChanging)
            await DeleteAsync(table.Keys.Heartbeat).ConfigureAwait(false);
    }

    private Task DeleteAsync(TupleKey key) => transaction.DeleteAsync(key, cancellation);

    /// <returns>False if the parent knew the reference already.</returns>
    private async Task<bool> LinkAsync(string parent, string reference)
    {
        var definition = await editor.ReadUsableAsync(parent).ConfigureAwait(false);
        if (definition.Children.Contains(reference))
            return false;
        definition.Children.Add(reference);
        await editor.ReviseAsync(parent, definition).ConfigureAwait(false);
        return true;
    }
}
