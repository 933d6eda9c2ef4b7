using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>Keeps a restore or a flashback from breaking the indexes and references of tables.</summary>
internal static class TableRangeCheck
{
    /// <summary>Reads nothing if the range can have no table, or has all of them.</summary>
    /// <param name="subject">Names the range in the error.</param>
    /// <param name="widen">Says how the user gets a wider range.</param>
    /// <param name="states">The states of the range before and after the operation.</param>
    /// <exception cref="InvalidRequestException">
    /// The range has only a part of a table, or only one of two tables that a reference connects.
    /// </exception>
    public static async Task RunAsync(
        KeyRange range,
        string subject,
        string widen,
        FirstPairReader[] states,
        CancellationToken cancellation
    )
    {
        if (Covers(range, StoredTable.AllKeys))
            return;
        foreach (var bound in new[] { range.Start, range.End })
        {
            if (StoredTable.NameOf(bound.Span) is { } name && bound != TableKeys.DefinitionOf(name))
                throw Refusal($"only a part of table {name}, so its indexes and references could become wrong");
        }

        foreach (var state in states)
        {
            await foreach (var table in StoredTable.ListAsync(state, range, cancellation).ConfigureAwait(false))
            {
                if (table.Definition is not { } definition)
                    throw Refusal($"table {table.Name}, whose references are unknown, because {table.Defect}");
                var other = RelativesOf(definition).FirstOrDefault(name => !Covers(range, TableKeys.RangeOf(name)));
                if (other is not null)
                    throw Refusal($"table {table.Name} without table {other}, although a reference connects them");
            }
        }

        InvalidRequestException Refusal(string problem) =>
            new(
                $"{subject} has {StoredTable.Escape(problem)}. {widen}, "
                    + "or force it (tkv: --force) and then verify the indexes. "
                    + "If you want to delete records, call a table's ClearAsync or DeletePartitionAsync, or TikvTables.DropAsync"
            );
    }

    private static IEnumerable<string> RelativesOf(TableDefinition definition) =>
        definition
            .Indexes.Values.Where(index => index.State != IndexState.Purging)
            .Select(index => index.Parent)
            .OfType<string>()
            .Concat(definition.Children.Select(reference => reference.Split('.')[0]));

    private static bool Covers(KeyRange outer, KeyRange inner) =>
        outer.Start.Span.SequenceCompareTo(inner.Start.Span) <= 0
        && RegionKeys.CompareEnds(outer.End.Span, inner.End.Span) >= 0;
}
