using System.Text.Json;

namespace TiKvActors.Client.Tables;

/// <summary>Changes the definitions of tables in one transaction.</summary>
internal sealed class DefinitionEditor(ITransaction transaction, CancellationToken cancellation)
{
    public TableCreator Tables => new(this, transaction, cancellation);

    public IndexEditor Indexes => new(this, transaction, cancellation);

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
            await Indexes.AdvanceAsync(table, name, index, IndexState.Ready).ConfigureAwait(false);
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
        var links = definition.Children.Select(link => link.Split('.'));
        if (links.FirstOrDefault(link => link[0] != table) is [var child, var reference, ..])
            throw new TableDefinitionException(
                $"table {table} cannot be dropped, because the reference {child}.{reference} points to it: drop table "
                    + $"{child} first, or call this table's DropIndexAsync with \"{child}.{reference}\""
            );
        foreach (var (name, index) in definition.Indexes.Where(index => index.Value.Parent is not null))
            await Indexes.UnlinkAsync(index.Parent!, $"{table}.{name}").ConfigureAwait(false);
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

    public Task<TableDefinition?> ReadAsync(string table) =>
        TableDefinition.ReadAsync(transaction, table, cancellation);

    public async Task<TableDefinition> ReadUsableAsync(string table)
    {
        var definition = await ReadAsync(table).ConfigureAwait(false);
        return definition is { Defect: null }
            ? definition
            : throw new TableDefinitionException(definition?.Defect ?? $"table {table} was dropped");
    }

    /// <summary>Writes a definition by which transactions cannot extend their leases on the earlier one.</summary>
    public Task ReviseAsync(string table, TableDefinition definition)
    {
        definition.Revision = transaction.StartTimestamp;
        return WriteAsync(table, definition);
    }

    /// <summary>Writes a definition that programs need not notice before their next read of it.</summary>
    public Task WriteAsync(string table, TableDefinition definition)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(definition, TableJson.Default.TableDefinition);
        return transaction.PutAsync(TableKeys.DefinitionOf(table), json, cancellation);
    }
}
