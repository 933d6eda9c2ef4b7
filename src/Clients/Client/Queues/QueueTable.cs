using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>A job that a transaction has read, with its stored form.</summary>
internal sealed record StoredJob(Row Row)
{
    public JobRecord Job { get; } = (JobRecord)Row.Record;

    /// <summary>Returns the write for an event that must have an effect, and sets no dead letter aside.</summary>
    public JobWrite After(JobEvent happening) => new(this, JobTransitions.Apply(Job, happening)!.Job);
}

/// <summary>A change of the record of one id. Null: it has none.</summary>
internal readonly record struct JobWrite(StoredJob? Before, JobRecord? After);

/// <summary>The table of a queue, with its indexes and its other keys. See docs/internals/queues.md.</summary>
internal sealed class QueueTable
{
    public const string Prefix = "queue:";

    /// <summary>A claim writes three keys for each job, and a commit in one phase has at most 4,096.</summary>
    public const int MaxBatchJobs = 1024;

    /// <summary>The most jobs in a transaction that sends requests for each, while it has all locked.</summary>
    public const int SmallBatchJobs = 64;

    /// <summary>An estimate of what a claim writes for a job, beside its value.</summary>
    private const int JobOverheadBytes = 700;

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
        ByPlace = Jobs.MultiIndex("sequence", job => job.Places.Select(place => (place.Key.Text, place.Order)))
            .Version(2);
    }

    public string Name { get; }

    /// <summary>Null for a tool, which neither enqueues nor runs jobs.</summary>
    public JobClass? Class { get; }

    public TikvTable<JobRecord, string> Jobs { get; }

    /// <summary>Orders jobs by state, then by time. Each entry also has the job's size.</summary>
    public TikvIndex<JobRecord> ByState { get; }

    /// <summary>The lines of sequences and series. A queue of format 1 lacks it.</summary>
    public TikvIndex<JobRecord> ByPlace { get; }

    /// <summary>Exists while the queue is paused.</summary>
    public TupleKey Paused => KeyOf("paused");

    /// <summary>The prefix of the keys that say until when each recurring job is enqueued.</summary>
    public TupleKey Schedules => KeyOf("schedule");

    /// <summary>The prefix of the keys that say until when no job may take a <see cref="JobKey"/>.</summary>
    public TupleKey Holds => KeyOf("sequence");

    /// <summary>The prefix of the keys that extend leases.</summary>
    public TupleKey Renewals => KeyOf("lease");

    /// <summary>The prefix of the notices that blocked jobs have joined a sequence.</summary>
    public TupleKey Arrivals => KeyOf("arrival");

    public static TupleRange All(JobState state) => new((int)state);

    public static TupleRange Until(JobState state, DateTimeOffset now) => new((int)state) { Before = now.AddTicks(1) };

    public static TupleRange After(JobState state, DateTimeOffset now) => new((int)state) { From = now.AddTicks(1) };

    public static string IdOf(StoredEntry entry) => entry.Owner.Get<string>(0);

    /// <summary>Returns the time of an entry of <see cref="ByState"/>.</summary>
    public static DateTimeOffset TimeOf(StoredEntry entry) => entry.Value.Get<DateTimeOffset>(1);

    /// <summary>Returns the size of the values in the record of an entry of <see cref="ByState"/>.</summary>
    public static int SizeOf(StoredEntry entry) => entry.Value.Get<int>(2);

    /// <summary>Returns the time at which a hold or a renewal ends.</summary>
    public static DateTimeOffset EndOf(byte[] value) => TupleKey.FromBytes(value).Get<DateTimeOffset>(0);

    /// <summary>Returns as many of the first jobs as one transaction should change, and at least one.</summary>
    public static List<T> FirstBatchOf<T>(IEnumerable<T> jobs, Func<T, int> sizeOf)
    {
        var batch = new List<T>();
        var bytes = 0;
        foreach (var job in jobs.Take(MaxBatchJobs))
        {
            bytes += sizeOf(job) + JobOverheadBytes;
            if (bytes > TableJob.MaxBatchBytes && batch.Count > 0)
                break;
            batch.Add(job);
        }

        return batch;
    }

    /// <summary>Returns a key beside the records. Call <see cref="OpenAsync"/> before adding it.</summary>
    public TupleKey KeyOf(params TuplePart?[] parts) => TableKeys.DefinitionOf(Jobs.Name).Append(parts);

    public TikvBytes RecordOf(string id) => Jobs.Schema.StoredKeyOf(new TupleKey(id));

    /// <summary>Returns the entries of <see cref="ByPlace"/> for a sequence or a series.</summary>
    public KeyRange LineOf(JobKey key) => ByPlace.Schema.KeysOf(new(key.Text), partition: default);

    /// <summary>Returns a recent definition; null if the queue doesn't exist.</summary>
    public async ValueTask<DefinitionLease?> FindAsync(TableCatalog catalog, CancellationToken cancellation) =>
        catalog.FindRecent(Jobs.Name) ?? await catalog.ReadLatestAsync(Jobs.Name, cancellation).ConfigureAwait(false);

    /// <summary>Returns a recent definition, and creates the queue if need be.</summary>
    /// <param name="needsLines">True to add <see cref="ByPlace"/> if the queue lacks it, which takes one lease.</param>
    public async ValueTask<DefinitionLease> CreateAsync(
        TableCatalog catalog,
        bool needsLines,
        CancellationToken cancellation
    )
    {
        var lease = await catalog.OpenAsync(Jobs.Schema, cancellation).ConfigureAwait(false);
        if (!needsLines || lease.Definition.FindComplete(ByPlace.Name) is not null)
            return lease;
        await catalog
            .EditAsync(editor => editor.Indexes.AddEmptyAsync(ByPlace.Schema), cancellation)
            .ConfigureAwait(false);
        await catalog.ReadLatestAsync(Jobs.Name, cancellation).ConfigureAwait(false);
        return await catalog.OpenAsync(Jobs.Schema, cancellation).ConfigureAwait(false);
    }

    /// <summary>Makes the transaction a writer of the table, which it creates if need be.</summary>
    public Task OpenAsync(ITransaction transaction, CancellationToken cancellation)
    {
        var tables = TableTransaction.Of(transaction);
        return tables.WriteAsync(
            _ => tables.OpenAsync(Jobs.Schema, isDeletion: false, cancellation).AsTask(),
            cancellation
        );
    }

    /// <returns>The job of each id; null if it has none.</returns>
    public async Task<List<StoredJob?>> ReadAsync(
        ITransactionalReader reader,
        List<string> ids,
        CancellationToken cancellation
    )
    {
        var values = await reader.BatchGetAsync(ids.ConvertAll(RecordOf), cancellation).ConfigureAwait(false);
        var rows = Jobs.Schema.ReadAll(ids.ConvertAll(id => new TupleKey(id)), values, reader.Serializer);
        return rows.ConvertAll(row => row is null ? null : new StoredJob(row));
    }

    /// <summary>
    /// Locks the jobs of entries of <see cref="ByState"/>, and skips those for which a pessimistic transaction would
    /// wait. It also mends what a direct write has broken.
    /// </summary>
    public async Task<List<StoredJob>> LockAvailableAsync(
        ITransaction transaction,
        List<StoredEntry> entries,
        CancellationToken cancellation
    )
    {
        var jobs = new List<StoredJob>(entries.Count);
        var locked = await transaction
            .LockEachAsync(entries, entry => Jobs.Schema.StoredKeyOf(entry.Owner), skipsLocked: true, cancellation)
            .ConfigureAwait(false);
        foreach (var (entry, value) in locked)
        {
            var row = value is null
                ? null
                : await ReadOrBuryAsync(transaction, entry, value, cancellation).ConfigureAwait(false);
            if (row is not null)
                jobs.Add(new StoredJob(row));
            else
                await transaction.DeleteAsync(entry.Pair.Key, cancellation).ConfigureAwait(false);
        }

        return jobs;
    }

    /// <summary>Changes the records of distinct ids, with their entries.</summary>
    public Task WriteAsync(ITransaction transaction, List<JobWrite> writes, CancellationToken cancellation)
    {
        var tables = TableTransaction.Of(transaction);
        return writes.Count == 0 ? Task.CompletedTask : tables.WriteAsync(PlanAsync, cancellation);

        async Task PlanAsync(WritePlan plan)
        {
            var rows = writes.ConvertAll(write => (write.Before?.Row, RowOf(write.After)));
            var indexes = await plan.ReplaceAsync(Jobs.Schema, rows).ConfigureAwait(false);
            // The transaction may have written the queue before its first sequence added the index.
            if (indexes.FindReady(ByPlace.Schema) is null && writes.Exists(write => write.After?.Places is [_, ..]))
                throw tables.Transaction.Fail(TableTransaction.DefinitionHasChanged(Jobs.Name));
        }

        static Row? RowOf(JobRecord? job) =>
            job is null ? null : new Row(new TupleKey(job.Id), job, JobRecord.Serializer.Serialize(job));
    }

    private static IEnumerable<(int, DateTimeOffset, int)> StatesOf(JobRecord job) =>
        job.Next is { } next
            ?
            [
                ((int)job.State, job.HeldUntil ?? job.Due, job.Value.Length + next.Value.Length),
                ((int)JobState.Blocked, next.Due, 0),
            ]
            : [((int)job.State, job.HeldUntil ?? job.Due, job.Value.Length)];

    /// <summary>Returns the record of an entry; null if it has another. What is no job becomes a dead letter.</summary>
    private async ValueTask<Row?> ReadOrBuryAsync(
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
            var letter = new JobRecord(IdOf(entry), TimeOf(entry), value)
            {
                State = JobState.Dead,
                Error = $"its record was written directly, and is no job: {e.InnerException?.Message}",
            };
            await WriteAsync(transaction, [new(Before: null, letter)], cancellation).ConfigureAwait(false);
            return null;
        }
    }
}
