using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

/// <summary>Gives definitions to tables that have records, but no definition with a format.</summary>
internal static class AdoptionJob
{
    /// <summary>Adopts a table with those related to it. Their indexes then have to be built.</summary>
    /// <exception cref="TableDefinitionException">
    /// The program lacks a member or an index. Nothing has changed.
    /// </exception>
    public static async Task RunAsync(TableJob job, TableSchema root)
    {
        var tables = root.FindRelated();
        foreach (var table in tables)
            await CheckAsync(new TableJob(job.Catalog.Client, table.Name, progress: null, job.Cancellation), table)
                .ConfigureAwait(false);
        await job.EditAsync(editor => editor.Tables.AdoptAsync(tables)).ConfigureAwait(false);
    }

    private static async Task CheckAsync(TableJob job, TableSchema table)
    {
        if (await job.ReadDefinitionAsync().ConfigureAwait(false) is not { Definition: { IsLost: true } seen })
            return;
        if (seen.FormerIndexes?.Except(table.Indexes.Select(index => index.Name)).FirstOrDefault() is { } name)
            throw new TableDefinitionException(
                $"table {table.Name} has the index or reference {name}: declare it, and call MigrateAsync again"
            );
        await job.ForEachBatchAsync(
                table.Keys.Records.Bounds,
                now => now.IsLost,
                (transaction, pairs) =>
                {
                    var shape = table.ShapeFor(transaction.Serializer);
                    foreach (var row in table.ReadAll(pairs, transaction.Serializer).Where(_ => shape is not null))
                        CheckKnowsMembers(table, row, shape!, transaction.Serializer);
                    return Task.FromResult(new TableReport());
                }
            )
            .ConfigureAwait(false);
    }

    /// <summary>The class gives a lost table its new shape, so later writes would drop what it lacks.</summary>
    private static void CheckKnowsMembers(TableSchema table, Row row, RecordShape shape, ITikvSerializer serializer)
    {
        var stored = NamesIn(JsonNode.Parse(table.Codec.Upgrade(row.Value, table.Codec.Newest, serializer)));
        var known = NamesIn(JsonNode.Parse(table.Serialize(row.Record, serializer)));
        var declared = shape.Members.Keys.Select(RecordShape.JsonNameOf);
        if (stored.Except(known).Except(declared).FirstOrDefault() is { } name)
            throw new TableDefinitionException(
                $"record {row.Key} of table {table.Name} has the member \"{name}\", which class "
                    + $"{table.RecordType.Name} lacks: call MigrateAsync from a program that has it, or declare its "
                    + "change in a migration"
            );

        static IEnumerable<string> NamesIn(JsonNode? node) =>
            node switch
            {
                JsonObject members => members.SelectMany(member => NamesIn(member.Value).Prepend(member.Key)),
                JsonArray items => items.SelectMany(NamesIn),
                _ => [],
            };
    }
}
