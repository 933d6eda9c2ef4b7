using System.Text.Json;
using TiKvActors.Client.Reads;

namespace TiKvActors.Client.Tables;

/// <summary>
/// One call that builds, verifies or drops an index. Each step begins with the stored state, and is a transaction that
/// holds a lease on it. So a job can end anywhere, and several can run at once. See docs/internals/tables.md.
/// </summary>
internal sealed class IndexJob(
    TableCatalog catalog,
    string table,
    string name,
    IProgress<IndexReport>? progress,
    CancellationToken cancellation
)
{
    private const int MaxBatchKeys = 512;
    private const int MaxBatchBytes = 1 << 20;

    private IndexReport _report = new();

    public async Task<IndexReport> BuildAsync(IndexSchema index)
    {
        await catalog.CreateAsync(index.Table, cancellation).ConfigureAwait(false);
        await catalog
            .EditAsync(editor => editor.AddAsync(index, IndexState.Announced), cancellation)
            .ConfigureAwait(false);
        while (true)
        {
            var lease = await catalog.ReadLatestAsync(table, cancellation).ConfigureAwait(false);
            switch (lease?.Definition.Find(index))
            {
                case { IsComplete: true }:
                    return _report;
                case { State: IndexState.Announced } seen:
                    await WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
                    // There are old entries only if someone has deleted the definition.
                    await PurgeAsync(index.Table.Keys, seen).ConfigureAwait(false);
                    await AdvanceAsync(seen, IndexState.Building).ConfigureAwait(false);
                    break;
                case { State: IndexState.Building } seen:
                    await WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
                    if (await FillAsync(index, seen).ConfigureAwait(false) && _report.ViolationCount > 0)
                        throw new IndexBuildException(index.ToString(), _report);
                    await AdvanceAsync(seen, IndexState.Ready).ConfigureAwait(false);
                    break;
                default:
                    throw new IndexNotReadyException(
                        $"{index} is being dropped: finish DropIndexAsync, and build it again"
                    );
            }
        }
    }

    /// <returns>False if there was no such index.</returns>
    public async Task<bool> DropAsync()
    {
        ulong? id = null;
        while (true)
        {
            var lease = await catalog.ReadLatestAsync(table, cancellation).ConfigureAwait(false);
            var seen = lease?.Definition.Indexes.GetValueOrDefault(name);
            id ??= seen?.Id;
            if (seen is null || seen.Id != id)
                return id is not null;
            if (seen.State is IndexState.Retiring or IndexState.Draining or IndexState.Purging)
                await WaitForOlderLeasesAsync(lease!).ConfigureAwait(false);
            if (seen.State == IndexState.Purging)
                await PurgeAsync(new TableKeys(table, lease!.Definition.IsPartitioned), seen).ConfigureAwait(false);
            IndexState? next = seen.State switch
            {
                IndexState.New or IndexState.Ready => IndexState.Retiring,
                IndexState.Draining => IndexState.Purging,
                IndexState.Purging => null,
                _ => IndexState.Draining,
            };
            await AdvanceAsync(seen, next).ConfigureAwait(false);
        }
    }

    public async Task<IndexReport> VerifyAsync(IndexSchema index, bool repair)
    {
        await catalog.OpenAsync(index.Table, cancellation).ConfigureAwait(false);
        var lease = await catalog.ReadLatestAsync(table, cancellation).ConfigureAwait(false);
        var check = new IndexCheck(index, repair, cancellation);
        var keys = index.Table.Keys;
        var isDone =
            lease?.Definition.Find(index) is { IsComplete: true } seen
            && await ForEachBatchAsync(seen, keys.RangeAround(index.Section), check.FindStaleAsync)
                .ConfigureAwait(false)
            && await ForEachBatchAsync(seen, keys.RangeAround(TableKeys.Records), check.FindMissingAsync)
                .ConfigureAwait(false);
        if (!isDone)
            throw IndexNotReadyException.Of(index.ToString());
        // Duplicates share one entry, which the correction of either record deletes. So another repair must follow.
        if (repair && _report.ViolationCount > 0)
            throw new IndexBuildException(index.ToString(), _report);
        return _report;
    }

    /// <summary>Returns the key whose value says where a later job resumes the build.</summary>
    private TupleKey CheckpointOf(IndexDefinition index) => new($"table-build:{table}", name, index.Id);

    /// <summary>Waits until no transaction can commit that relies on an earlier definition.</summary>
    private Task WaitForOlderLeasesAsync(DefinitionLease lease) => catalog.WaitUntilAsync(lease.End, cancellation);

    private Task AdvanceAsync(IndexDefinition seen, IndexState? next) =>
        catalog.RunAsync(
            async transaction =>
            {
                await new DefinitionEditor(transaction, cancellation)
                    .AdvanceAsync(table, name, seen, next)
                    .ConfigureAwait(false);
                await transaction.DeleteAsync(CheckpointOf(seen), cancellation).ConfigureAwait(false);
            },
            cancellation
        );

    /// <inheritdoc cref="ForEachBatchAsync" path="/returns"/>
    private async Task<bool> FillAsync(IndexSchema index, IndexDefinition seen)
    {
        var check = new IndexCheck(index, repair: true, cancellation);
        var checkpoint = CheckpointOf(seen);
        var range = index.Table.Keys.RangeAround(TableKeys.Records);
        if (await catalog.Client.GetAsync(checkpoint, cancellation).ConfigureAwait(false) is { } json)
            range = range with { Start = JsonSerializer.Deserialize(json, TableJson.Default.ByteArray)! };
        return await ForEachBatchAsync(seen, range, FillBatchAsync).ConfigureAwait(false);

        async Task<IndexReport> FillBatchAsync(ITransaction transaction, List<Pair> pairs)
        {
            var found = await check.FindMissingAsync(transaction, pairs).ConfigureAwait(false);
            var position = JsonSerializer.SerializeToUtf8Bytes(pairs[^1].Key, TableJson.Default.ByteArray);
            // The next job must see each violation again.
            if (_report.ViolationCount + found.ViolationCount == 0)
                await transaction.PutAsync(checkpoint, position, cancellation).ConfigureAwait(false);
            return found;
        }
    }

    private Task<bool> PurgeAsync(TableKeys keys, IndexDefinition seen)
    {
        var section = TableKeys.SectionOf(name);
        return ForEachBatchAsync(seen, keys.RangeAround(section), async (transaction, pairs) =>
        {
            var entries = pairs.FindAll(pair => keys.PartsOf(section, pair.Key) is not null);
            foreach (var entry in entries)
                await transaction.DeleteAsync(entry.Key, cancellation).ConfigureAwait(false);
            return new IndexReport { StaleEntries = entries.Count };
        });
    }

    /// <returns>False if the work has stopped, because another job has changed the index's state.</returns>
    private async Task<bool> ForEachBatchAsync(
        IndexDefinition seen,
        KeyRange range,
        Func<ITransaction, List<Pair>, Task<IndexReport>> work
    )
    {
        while (true)
        {
            var limit = 2 * MaxBatchKeys;
            var isCurrent = false;
            List<Pair> pairs = [];
            IndexReport? found = null;
            await catalog.RunAsync(RunBatchAsync, cancellation).ConfigureAwait(false);
            if (found is null)
                return isCurrent;
            _report = _report.Add(found);
            progress?.Report(_report);
            range = ContinuationToken.RestAfter(range, pairs[^1].Key);

            async Task RunBatchAsync(ITransaction transaction)
            {
                // After a conflict with the application, a smaller batch has a better chance.
                limit = Math.Max(1, limit / 2);
                found = null;
                pairs = await ReadBatchAsync(transaction, range, limit).ConfigureAwait(false);
                var lease = await catalog.ReadLatestAsync(table, cancellation).ConfigureAwait(false);
                isCurrent = lease?.Definition.Indexes.GetValueOrDefault(name) == seen;
                if (!isCurrent || pairs.Count == 0)
                    return;
                TableTransaction.Of(transaction).RelyOn(table, lease!);
                found = await work(transaction, pairs).ConfigureAwait(false);
            }
        }
    }

    private async Task<List<Pair>> ReadBatchAsync(ITransaction transaction, KeyRange range, int limit)
    {
        var pairs = new List<Pair>();
        var bytes = 0;
        await foreach (
            var pair in transaction
                .ScanAsync(range, new ScanOptions { Limit = limit }, cancellation)
                .ConfigureAwait(false)
        )
        {
            pairs.Add(pair);
            bytes += pair.Key.Length + pair.Value.Length;
            if (bytes >= MaxBatchBytes)
                break;
        }

        return pairs;
    }
}
