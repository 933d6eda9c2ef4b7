namespace TiKvActors.Client.Tables;

/// <summary>Finds the declarations that don't hold, among the tables that a client has used.</summary>
internal static class TableHealth
{
    public static async Task<List<string>> FindProblemsAsync(ITransactionClient client, CancellationToken cancellation)
    {
        var catalog = TableCatalog.Of(client);
        var problems = await Task.WhenAll(catalog.Tables.Where(table => table.ChecksEntries).Select(CheckAsync))
            .ConfigureAwait(false);
        return [.. problems.SelectMany(own => own).Distinct()];

        async Task<IEnumerable<string>> CheckAsync(TableSchema table)
        {
            var lease = catalog.FindRecent(table.Name)
                ?? await catalog.ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false);
            if (lease is null or { Definition.IsDropping: true })
                return [];
            if (catalog.Compare(table, lease).ReadError is { } error)
                return [error];
            return (await catalog.MatcherOf(table).MapAsync(lease, cancellation).ConfigureAwait(false)).FindProblems();
        }
    }
}
