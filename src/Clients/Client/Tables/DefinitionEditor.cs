using System.Text.Json;

namespace TiKvActors.Client.Tables;

/// <summary>Changes the definitions of tables in one transaction.</summary>
internal sealed class DefinitionEditor(ITransaction transaction, CancellationToken cancellation)
{
    /// <summary>Creates those of the tables that have no keys.</summary>
    public async Task CreateAsync(List<TableSchema> tables)
    {
        var created = new List<TableSchema>();
        foreach (var table in tables)
        {
            if (await ReadAsync(table.Name).ConfigureAwait(false) is not null)
                continue;
            await DefineAsync(table, oldestForm: table.Codec.Newest).ConfigureAwait(false);
            created.Add(table);
        }

        foreach (var index in created.SelectMany(table => table.Indexes))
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
            var oldest = table.Codec.Migrations.FirstOrDefault(migration => migration.Value.Steps.Count > 0).Key;
            await DefineAsync(table, oldest > 0 ? oldest - 1 : table.Codec.Newest).ConfigureAwait(false);
            adopted.Add(table);
        }

        await CreateAsync(tables).ConfigureAwait(false);
        foreach (var index in adopted.SelectMany(table => table.Indexes))
            await AddAsync(index, IndexState.Building).ConfigureAwait(false);

        // This program may not declare all children.
        var all = StoredTable.ListAsync(StoredTable.ReaderOf(transaction), StoredTable.AllKeys, cancellation);
        foreach (var child in await all.ToListAsync(cancellation).ConfigureAwait(false))
        {
            foreach (var (name, index) in child.Definition?.Indexes ?? [])
            {
                if (adopted.Exists(table => table.Name == index.Parent))
                    await RelinkAsync(child.Name, name, index.Parent!).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Adds an index, unless its name is taken.</summary>
    public async Task AddAsync(IndexSchema index, IndexState state)
    {
        var definition = await ReadUsableAsync(index.Table.Name).ConfigureAwait(false);
        if (!definition.Indexes.TryAdd(index.Name, NewIndex(index, state)))
        {
            if (index.Parent is not null)
                await RelinkAsync(index.Table.Name, index.Name, index.Parent.Name).ConfigureAwait(false);
            return;
        }

        await ReviseAsync(index.Table.Name, definition).ConfigureAwait(false);
        if (index.Parent is not null)
            await LinkAsync(index.Parent.Name, index.FullName).ConfigureAwait(false);
    }

    public IndexDefinition NewIndex(IndexSchema index, IndexState state) =>
        new(
            transaction.StartTimestamp,
            state,
            index.Type.Name,
            index.IsUnique,
            index.Parent?.Name,
            index.IsCovering,
            index.IsExpiry
        );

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
        if (next == IndexState.Purging && seen.Parent is not null)
            await UnlinkAsync(seen.Parent, $"{table}.{index}").ConfigureAwait(false);
    }

    /// <summary>Tells a parent that a reference to it no longer exists.</summary>
    /// <returns>False if it knew of none.</returns>
    public async Task<bool> UnlinkAsync(string parent, string reference)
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
                    + $"{other.Split('.')[0]} first, or call this table's DropIndexAsync with \"{other}\""
            );
        foreach (var (name, index) in definition.Indexes.Where(index => index.Value.Parent is not null))
            await UnlinkAsync(index.Parent!, $"{table}.{name}").ConfigureAwait(false);
        var dropping = new TableDefinition { Format = TableDefinition.CurrentFormat, IsDropping = true };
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

    private async Task DefineAsync(TableSchema table, int oldestForm)
    {
        var migrations = table.Codec.Migrations.Where(migration => migration.Key > oldestForm);
        var definition = new TableDefinition
        {
            Format = TableDefinition.CurrentFormat,
            Key = table.KeyType.Name,
            IsPartitioned = table.Keys.IsPartitioned,
            Shape = table.ShapeFor(transaction.Serializer),
            Migration = table.Codec.Newest,
            RequiredMigration = table.Codec.Newest,
            OldestForm = oldestForm,
            Migrations = migrations.ToDictionary(migration => migration.Key, migration => $"{migration.Value}"),
        };
        await ReviseAsync(table.Name, definition).ConfigureAwait(false);
        foreach (var reference in table.Children)
            await RelinkAsync(reference.Table.Name, reference.Name, table.Name).ConfigureAwait(false);
    }

    /// <summary>Restores a reference that its parent has forgotten. A build must then look for orphans.</summary>
    private async Task RelinkAsync(string table, string reference, string parent)
    {
        var child = await ReadAsync(table).ConfigureAwait(false);
        var stored = child?.Indexes.GetValueOrDefault(reference);
        if (stored is not { State: <= IndexState.Ready } || stored.Parent != parent)
            return;
        var wasForgotten = await LinkAsync(parent, $"{table}.{reference}").ConfigureAwait(false);
        if (!wasForgotten || stored.State == IndexState.Announced)
            return;
        child = await ReadUsableAsync(table).ConfigureAwait(false);
        child.Indexes[reference] = stored with { Id = transaction.StartTimestamp, State = IndexState.Building };
        await ReviseAsync(table, child).ConfigureAwait(false);
    }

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
