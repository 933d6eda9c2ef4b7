namespace TiKvActors.Client.Tables;

/// <summary>The references to a table, as one program sees them.</summary>
/// <param name="Stored">Those that a deletion must follow.</param>
/// <param name="Unbuilt">Those that the program relies on, although they can't find all children.</param>
internal sealed record ChildReferences(List<MappedIndex> Stored, List<(IndexSchema Reference, IndexMap Map)> Unbuilt)
{
    /// <exception cref="TableDefinitionException">Nothing says where one of them has its entries.</exception>
    public static async Task<ChildReferences> FindAsync(
        TableCatalog catalog,
        TableSchema parent,
        TableDefinition definition,
        CancellationToken cancellation
    )
    {
        var found = new ChildReferences([], []);
        var links = definition.Children.Select(link => link.Split('.', 2)).ToLookup(link => link[0], link => link[1]);
        foreach (var child in links.Select(names => names.Key).Union(parent.Children.Select(own => own.Table.Name)))
        {
            var lease = catalog.FindRecent(child);
            // The name of an index that was being purged may belong to a new one by now.
            if (
                lease is null
                || links[child]
                    .Any(name =>
                        lease.Definition.Indexes.GetValueOrDefault(name) is null or { State: IndexState.Purging }
                    )
            )
                lease = await catalog.ReadLatestAsync(child, cancellation).ConfigureAwait(false);
            if (lease is { Definition.IsDropping: true })
                continue;
            var table = parent.Children.Find(own => own.Table.Name == child)?.Table;
            var readError = table is null || lease is null ? null : catalog.Compare(table, lease).ReadError;
            if (table is not null && lease is not null && readError is null)
            {
                var map = await catalog.MatcherOf(table).MapAsync(lease, cancellation).ConfigureAwait(false);
                found.Stored.AddRange(map.Stored.Where(index => links[child].Contains(index.Name)));
                found.Unbuilt.AddRange(map.Unbuilt.Where(own => own.Parent == parent).Select(own => (own, map)));
                continue;
            }

            foreach (var name in links[child])
            {
                var error = readError
                    ?? TableDefinition.UndeclaredError(
                        $"delete this record of table {parent.Name}",
                        "reference",
                        $"{child}.{TableDefinition.NameOf(name)}"
                    );
                if (table is null && lease is not { Definition.Defect: null })
                    throw new TableDefinitionException(error);
                var keys = table?.Keys ?? new TableKeys(child, lease!.Definition.IsPartitioned);
                var unknown = new IndexDefinition(Id: 0, IndexState.Building, Type: "", IsUnique: false, parent.Name);
                found.Stored.Add(new(name, unknown, unknown.SectionOf(keys, name)) { Error = error });
            }
        }

        return found;
    }
}
