namespace TiKvActors.Client.Tables;

/// <summary>How a program writes a table during one lease.</summary>
internal sealed record WriteRules(DefinitionLease Lease, Compatibility Records, IndexMap Indexes)
{
    /// <summary>
    /// Returns recent rules. If only the rest of another program's change is in the way, it removes that. The caller
    /// checks whether the rules permit its write.
    /// </summary>
    /// <exception cref="TableDefinitionException">The program cannot even read the table.</exception>
    public static async ValueTask<WriteRules> OpenAsync(
        TableCatalog catalog,
        TableSchema table,
        bool isDeletion,
        CancellationToken cancellation
    )
    {
        var matcher = catalog.MatcherOf(table);
        for (var isLatest = false; ; isLatest = true)
        {
            var lease = await catalog.OpenAsync(table, cancellation).ConfigureAwait(false);
            var records = catalog.Compare(table, lease);
            records.CheckReader();
            var map = await matcher.MapAsync(lease, cancellation).ConfigureAwait(false);
            var isRefused = map.FindWriteError() is not null;
            // A deletion adds nothing, because the disk may be full.
            if (!isRefused && !isDeletion && map.OutdatedSamples.Count > 0)
                await matcher.UpdateSamplesAsync(map, cancellation).ConfigureAwait(false);
            if (!isRefused || (isLatest && !await TryUnblockAsync(catalog, map, cancellation).ConfigureAwait(false)))
                return new(lease, records, map);
            await catalog.ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false);
        }
    }

    /// <exception cref="TableDefinitionException">The write would leave a record or an index wrong.</exception>
    public void Check(bool isDeletion)
    {
        if (!isDeletion)
            Records.CheckIndexUser();
        if (Indexes.FindWriteError(isDeletion) is { } error)
            throw new TableDefinitionException(error);
    }

    /// <summary>Undoes a change whose job has failed or died, or takes the next step of a drop.</summary>
    /// <returns>False if neither would help.</returns>
    private static async Task<bool> TryUnblockAsync(TableCatalog catalog, IndexMap map, CancellationToken cancellation)
    {
        var table = map.Table.Name;
        var blocking = map.Stored.FindAll(index => index.Error is not null);
        if (!map.IsShutOut && !blocking.Exists(index => index.Definition.IsLive))
        {
            await catalog.WaitForOlderLeasesAsync(map.Lease, cancellation).ConfigureAwait(false);
            foreach (var (name, seen, _) in blocking)
                await catalog
                    .EditAsync(
                        editor => editor.Indexes.AdvanceAsync(table, name, seen, seen.NextStateOfDrop),
                        cancellation
                    )
                    .ConfigureAwait(false);
            return true;
        }

        if (
            await catalog
                .EditAsync(editor => editor.Indexes.AbandonFailedAsync(map.Table, blocking), cancellation)
                .ConfigureAwait(false)
        )
            return true;
        return map.Definition.IsChanging
            && await catalog
                .EditAsync(editor => editor.Indexes.AbandonIfStaleAsync(map.Table), cancellation)
                .ConfigureAwait(false);
    }
}
