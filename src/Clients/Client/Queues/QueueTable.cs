using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>The table of a queue, with its indexes and its other keys. See docs/internals/queues.md.</summary>
internal sealed class QueueTable
{
    public const string Prefix = "queue:";

    /// <summary>Each job has three keys, so a batch has at most 128.</summary>
    public const int MaxBatchJobs = 42;

    public QueueTable(string name, JobClass? jobClass)
    {
        Name = name;
        Class = jobClass;
        Jobs = new(
            new(Prefix + name, job => job.Id, isPartitioned: false)
            {
                OwnSerializer = JobRecord.Serializer,
                Evolves = false,
                ChecksEntries = false,
            }
        );
        ByState = Jobs.MultiIndex("state", StatesOf);
        // Its version raises the table's format, so it also keeps out programs that would lose a job's newer members.
        BySequence = Jobs.MultiIndex("sequence", job => job.Places).Version(2).Pending();
    }

    public string Name { get; }

    /// <summary>Null for a tool, which neither enqueues nor runs jobs.</summary>
    public JobClass? Class { get; }

    public TikvTable<JobRecord, string> Jobs { get; }

    /// <summary>Orders jobs by state, then by due time or lease end. Each entry also has the job's size.</summary>
    public TikvIndex<JobRecord> ByState { get; }

    public TikvIndex<JobRecord> BySequence { get; }

    /// <summary>Exists while the queue is paused.</summary>
    public TupleKey Paused => KeyOf("paused");

    /// <summary>The prefix of the keys that say until when each recurring job is enqueued.</summary>
    public TupleKey Schedules => KeyOf("schedule");

    public static TupleRange All(JobState state) => new((int)state);

    public static TupleRange Until(JobState state, DateTimeOffset now) => new((int)state) { Before = now.AddTicks(1) };

    public static TupleRange After(JobState state, DateTimeOffset now) => new((int)state) { From = now.AddTicks(1) };

    /// <summary>Returns the time of an entry of <see cref="ByState"/>.</summary>
    public static DateTimeOffset TimeOf(StoredEntry entry) => entry.Value.Get<DateTimeOffset>(1);

    /// <summary>Returns as many of the first entries as one transaction should change, and at least one.</summary>
    public static List<StoredEntry> FirstBatchOf(IEnumerable<StoredEntry> entries)
    {
        var batch = new List<StoredEntry>();
        var bytes = 0;
        foreach (var entry in entries.TakeWhile(_ => bytes < TableJob.MaxBatchBytes))
        {
            batch.Add(entry);
            bytes += entry.Value.Get<int>(2);
        }

        return batch;
    }

    /// <summary>Returns a key beside the records. Call <see cref="OpenAsync"/> before writing it.</summary>
    public TupleKey KeyOf(params TuplePart?[] parts) => TableKeys.DefinitionOf(Jobs.Name).Append(parts);

    /// <summary>Returns a recent definition; null if the queue doesn't exist.</summary>
    public async ValueTask<DefinitionLease?> FindAsync(TableCatalog catalog, CancellationToken cancellation) =>
        catalog.FindRecent(Jobs.Name) ?? await catalog.ReadLatestAsync(Jobs.Name, cancellation).ConfigureAwait(false);

    /// <summary>Returns a recent definition, and creates the queue if need be.</summary>
    /// <param name="needsFormat2">True to shut out older programs first, which takes one lease.</param>
    public async ValueTask<DefinitionLease> CreateAsync(
        TableCatalog catalog,
        bool needsFormat2,
        CancellationToken cancellation
    )
    {
        var index = BySequence.Schema;
        if (needsFormat2 && catalog.FindRecent(Jobs.Name)?.Definition.FindComplete(index.Name) is null)
        {
            await catalog.EditAsync(editor => editor.Tables.AddEmptyAsync(index), cancellation).ConfigureAwait(false);
            await catalog.ReadLatestAsync(Jobs.Name, cancellation).ConfigureAwait(false);
        }

        return await catalog.OpenAsync(Jobs.Schema, cancellation).ConfigureAwait(false);
    }

    /// <summary>Makes the transaction a writer of the table, which it creates if need be.</summary>
    /// <inheritdoc cref="CreateAsync" path="/param"/>
    public async Task OpenAsync(ITransaction transaction, bool needsFormat2, CancellationToken cancellation)
    {
        var tables = TableTransaction.Of(transaction);
        await CreateAsync(tables.Catalog, needsFormat2, cancellation).ConfigureAwait(false);
        await tables.WriteAsync(CheckAsync, cancellation).ConfigureAwait(false);

        async Task CheckAsync(WritePlan plan)
        {
            var rules = await tables.OpenAsync(Jobs.Schema, isDeletion: false, cancellation).ConfigureAwait(false);
            if (needsFormat2 && rules.Indexes.FindReady(BySequence.Schema) is null)
                throw tables.Transaction.Fail(TableTransaction.DefinitionHasChanged(Jobs.Name));
        }
    }

    /// <summary>
    /// Locks the jobs of entries of <see cref="ByState"/> in a pessimistic transaction, and skips those that another
    /// has locked. It also mends what a direct write has broken.
    /// </summary>
    public async Task<List<JobRecord>> LockAvailableAsync(
        ITransaction transaction,
        List<StoredEntry> entries,
        CancellationToken cancellation
    )
    {
        var jobs = new List<JobRecord>();
        var keys = entries.ConvertAll(entry => Jobs.Schema.StoredKeyOf(entry.Owner));
        IReadOnlyList<byte[]?> values;
        try
        {
            values = await transaction.LockAsync(keys, TimeSpan.Zero, cancellation).ConfigureAwait(false);
        }
        catch (LockTimeoutException)
        {
            foreach (var entry in entries.Count > 1 ? entries : [])
                jobs.AddRange(await LockAvailableAsync(transaction, [entry], cancellation).ConfigureAwait(false));
            return jobs;
        }

        foreach (var (entry, value) in entries.Zip(values))
        {
            var row = value is null
                ? null
                : await ReadAsync(transaction, entry, value, cancellation).ConfigureAwait(false);
            if (row is not null)
                jobs.Add((JobRecord)row.Record);
            else
                await transaction.DeleteAsync(entry.Pair.Key, cancellation).ConfigureAwait(false);
        }

        return jobs;
    }

    private static IEnumerable<(int, DateTimeOffset, int)> StatesOf(JobRecord job) =>
        job.Next is { } next
            ?
            [
                ((int)job.State, job.LeaseEnd ?? job.Due, job.Value.Length + next.Value.Length),
                ((int)JobState.Blocked, next.Due, 0),
            ]
            : [((int)job.State, job.LeaseEnd ?? job.Due, job.Value.Length)];

    /// <summary>Returns the record of an entry; null if it has another. What is no job becomes a dead letter.</summary>
    private async Task<Row?> ReadAsync(
        ITransaction transaction,
        StoredEntry entry,
        byte[] value,
        CancellationToken cancellation
    )
    {
        try
        {
            return entry.Index.ReadIfMatching(entry.Pair, entry.Owner, value, transaction.Serializer);
        }
        catch (Exception e) when (e is UnreadableValueException or InvalidOperationException)
        {
            var letter = new JobRecord(entry.Owner.Get<string>(0), TimeOf(entry), value)
            {
                State = JobState.Dead,
                Error = $"its record was written directly, and is no job: {e.InnerException?.Message}",
            };
            await transaction.DeleteAsync(Jobs.Schema.StoredKeyOf(entry.Owner), cancellation).ConfigureAwait(false);
            await Jobs.PutAsync(transaction, letter, cancellation).ConfigureAwait(false);
            return null;
        }
    }
}
