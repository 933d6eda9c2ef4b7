using System.Text.Json;

namespace TiKvActors.Client.Tables;

/// <summary>Changes the definitions of tables in one transaction.</summary>
internal sealed class DefinitionEditor(ITransaction transaction, CancellationToken cancellation)
{
    /// <summary>Creates those of the tables that don't exist.</summary>
    public async Task CreateAsync(List<TableSchema> tables)
    {
        var empty = new List<TableSchema>();
        foreach (var table in tables)
        {
            if (await ReadAsync(table.Name).ConfigureAwait(false) is not null)
                continue;
            var created = new TableDefinition
            {
                Version = transaction.StartTimestamp,
                IsPartitioned = table.Keys.IsPartitioned,
            };
            await WriteAsync(table.Name, created).ConfigureAwait(false);
            if (await TableDefinition.IsEmptyAsync(transaction, table.Name, cancellation).ConfigureAwait(false))
                empty.Add(table);
        }

        foreach (var index in empty.SelectMany(table => table.Indexes))
        {
            var hasOlderParent = index.Parent is not null && !empty.Contains(index.Parent);
            await AddAsync(index, hasOlderParent ? IndexState.New : IndexState.Ready).ConfigureAwait(false);
        }
    }

    /// <summary>Adds an index, unless its name is taken.</summary>
    public Task AddAsync(IndexSchema index, IndexState state) =>
        ChangeAsync(index.Table.Name, index.Name, stored =>
            stored ?? new IndexDefinition(transaction.StartTimestamp, state, index.IsUnique, index.Parent?.Name)
        );

    /// <summary>Changes an index's state, unless another program has done so since it was seen.</summary>
    /// <param name="next">Null removes the index.</param>
    public Task AdvanceAsync(string table, string index, IndexDefinition seen, IndexState? next)
    {
        var advanced = next is null ? null : seen with { State = next.Value };
        return ChangeAsync(table, index, stored => stored == seen ? advanced : stored);
    }

    /// <summary>Adds one of the <see cref="TableDefinition.Holds"/>, and removes those that have ended.</summary>
    /// <param name="duration">A difference of timestamps.</param>
    public async Task HoldAsync(string table, TupleKey record, ulong duration)
    {
        if (await ReadAsync(table).ConfigureAwait(false) is not { } definition)
            return;
        var now = transaction.ReadTimestamp;
        definition.Holds = definition.Holds.Where(hold => hold.Value > now).ToDictionary();
        if (definition.Holds.TryAdd(record.ToString(), now + duration))
            await WriteAsync(table, definition).ConfigureAwait(false);
    }

    private async Task ChangeAsync(string table, string index, Func<IndexDefinition?, IndexDefinition?> change)
    {
        var definition = await ReadExistingAsync(table).ConfigureAwait(false);
        definition.Indexes.Remove(index, out var before);
        var after = change(before);
        if (after == before)
            return;
        if (after is not null)
            definition.Indexes[index] = after;
        definition.Version = transaction.StartTimestamp;
        await WriteAsync(table, definition).ConfigureAwait(false);
        if (after?.Parent is null || (before is not null && after.State != IndexState.Purging))
            return;

        var parent = await ReadExistingAsync(after.Parent).ConfigureAwait(false);
        parent.Children.Remove($"{table}.{index}");
        if (before is null)
            parent.Children.Add($"{table}.{index}");
        parent.Version = transaction.StartTimestamp;
        await WriteAsync(after.Parent, parent).ConfigureAwait(false);
    }

    private Task<TableDefinition?> ReadAsync(string table) =>
        TableDefinition.ReadAsync(transaction, table, cancellation);

    private async Task<TableDefinition> ReadExistingAsync(string table) =>
        await ReadAsync(table).ConfigureAwait(false)
        ?? throw new TableDefinitionException($"the definition of table {table} was deleted");

    private Task WriteAsync(string table, TableDefinition definition)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(definition, TableJson.Default.TableDefinition);
        return transaction.PutAsync(TableKeys.DefinitionOf(table), json, cancellation);
    }
}
