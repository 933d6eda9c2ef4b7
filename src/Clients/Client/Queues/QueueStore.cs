using System.Runtime.CompilerServices;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Applies events to the jobs of one queue. Each change of a job writes its record, so any two of them conflict. See
/// docs/internals/queues.md. Thread-safe.
/// </summary>
internal sealed class QueueStore
{
    /// <param name="jobClass">Null for a tool, which neither enqueues nor runs jobs.</param>
    public QueueStore(string name, JobClass? jobClass = null)
    {
        Table = new QueueTable(TableSchema.CheckName(name), jobClass);
        Keys = new JobKeys(Table);
        Leases = new QueueLeases(Table);
    }

    public static TransactionOptions Pessimistic { get; } = TransactionOptions.Internal with { Pessimistic = true };

    /// <summary>Makes a commit fail at once if a job is locked, so that the rest of its batch need not wait.</summary>
    public static TransactionOptions Yielding { get; } = TransactionOptions.Internal with { YieldsToLocks = true };

    public string Name => Table.Name;

    public QueueTable Table { get; }

    public JobKeys Keys { get; }

    public QueueLeases Leases { get; }

    public QueueReader Reader => new(Table);

    public static bool IsName(string name) => !string.IsNullOrWhiteSpace(name) && !name.Contains('.');

    /// <returns>False if a job with its id is waiting, and stays.</returns>
    public async Task<bool> AddAsync(ITransaction transaction, JobRecord job, CancellationToken cancellation)
    {
        if (job.IdempotencyKey is not null)
            return await ApplyAsync(transaction, job.Id, new JobEvent.Enqueue(job), cancellation).ConfigureAwait(false);
        // A generated id needs no read.
        await WriteAsync(transaction, [new(Before: null, job)], cancellation).ConfigureAwait(false);
        return true;
    }

    /// <returns>False if the event has no effect.</returns>
    public Task<bool> ApplyAsync(
        ITransaction transaction,
        string id,
        JobEvent happening,
        CancellationToken cancellation
    ) => ApplyAsync(transaction, id, _ => happening, cancellation);

    /// <param name="decide">Gets a timestamp of the present.</param>
    /// <returns>False if the event has no effect.</returns>
    public async Task<bool> ApplyAsync(
        ITransaction transaction,
        string id,
        Func<ulong, JobEvent> decide,
        CancellationToken cancellation
    )
    {
        ArgumentNullException.ThrowIfNull(id);
        var own = QueueTransaction.Of(transaction);
        using var running = TableTransaction.Of(transaction).Transaction.StartCall();
        // The lock also keeps a waiting job from running before this commit. Concurrent calls wait for theirs together.
        await transaction.LockAsync(Table.RecordOf(id), wait: null, cancellation).ConfigureAwait(false);
        using var head = await own.EnterAsync(cancellation).ConfigureAwait(false);
        return await ChangeAsync(transaction, id, decide(transaction.ReadTimestamp), cancellation)
            .ConfigureAwait(false);
    }

    /// <summary>Stores the outcome of an attempt whose handler has ended, in a transaction of its own.</summary>
    /// <param name="outcome">Gets the present for due times.</param>
    /// <returns>False if the worker no longer has the job.</returns>
    public Task<bool> EndAsync(
        ITransactionClient transactions,
        JobRecord job,
        Func<DateTimeOffset, JobEvent.Claimed> outcome,
        CancellationToken cancellation
    )
    {
        return transactions.RunAsync(EndOrReleaseAsync, TransactionOptions.Internal, cancellation);

        async Task<bool> EndOrReleaseAsync(ITransaction transaction)
        {
            var ending = ApplyAsync(
                transaction,
                job.Id,
                now => outcome(QueueClock.Now(transaction, now)),
                cancellation
            );
            if (await ending.ConfigureAwait(false))
                return true;
            foreach (var (first, from) in await Keys.ReleaseAsync(transaction, job, cancellation).ConfigureAwait(false))
            {
                if (first is not null)
                    await ApplyAsync(transaction, first, new JobEvent.Admit(from), cancellation).ConfigureAwait(false);
            }

            return false;
        }
    }

    /// <summary>Completes jobs whose handlers have returned, in one transaction that waits for no lock.</summary>
    /// <returns>For each job, whether its worker still had it.</returns>
    public async Task<List<bool>> CompleteAllAsync(ITransactionClient transactions, List<JobRecord> jobs)
    {
        await using var transaction = await transactions.BeginAsync(Yielding).ConfigureAwait(false);
        var ids = jobs.ConvertAll(job => job.Id);
        var stored = await Table.ReadAsync(transaction, ids, CancellationToken.None).ConfigureAwait(false);
        var outcomes = new List<bool>(jobs.Count);
        var writes = new List<JobWrite>(jobs.Count);
        foreach (var (job, before) in jobs.Zip(stored))
        {
            var change = JobTransitions.Apply(before?.Job, new JobEvent.Complete(job.Claim));
            outcomes.Add(change is not null);
            if (change is not null)
                writes.Add(new JobWrite(before, change.Job));
        }

        await WriteAsync(transaction, writes, CancellationToken.None).ConfigureAwait(false);
        await transaction.CommitAsync().ConfigureAwait(false);
        return outcomes;
    }

    /// <summary>Changes the jobs whose leases have ended, and returns them as they were.</summary>
    /// <inheritdoc cref="ChangeAvailableAsync" path="/param"/>
    public async IAsyncEnumerable<JobRecord> RescueAsync(
        ITransactionClient transactions,
        Func<JobRecord, ulong, JobEvent.Fail> decide,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        var now = TimestampLayout.TimeOf(snapshot.Timestamp);
        var leases = await Leases.ListAsync(snapshot, cancellation).ConfigureAwait(false);
        var ended = leases.Where(lease => lease.End <= now).Select(lease => lease.Entry).ToList();
        await foreach (var job in ChangeAvailableAsync(transactions, ended, decide, cancellation).ConfigureAwait(false))
            yield return job;
    }

    /// <summary>
    /// Changes the jobs of entries in small transactions, and returns each as it was, once its change is committed. It
    /// skips those that another transaction has locked or changed.
    /// </summary>
    /// <param name="decide">Gets a job and a timestamp of the present.</param>
    public async IAsyncEnumerable<JobRecord> ChangeAvailableAsync(
        ITransactionClient transactions,
        List<StoredEntry> entries,
        Func<JobRecord, ulong, JobEvent> decide,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        for (var done = 0; done < entries.Count; )
        {
            var batch = QueueTable.FirstBatchOf(entries.Skip(done).Take(QueueTable.SmallBatchJobs), QueueTable.SizeOf);
            var changing = transactions.RunAsync(own => ChangeBatchAsync(own, batch), Pessimistic, cancellation);
            foreach (var job in await changing.ConfigureAwait(false))
                yield return job;
            done += batch.Count;
        }

        async Task<List<JobRecord>> ChangeBatchAsync(ITransaction transaction, List<StoredEntry> batch)
        {
            var changed = new List<JobRecord>();
            var locked = await Table.LockAvailableAsync(transaction, batch, cancellation).ConfigureAwait(false);
            foreach (var job in locked.Select(stored => stored.Job))
            {
                if (await ApplyAsync(transaction, job.Id, now => decide(job, now), cancellation).ConfigureAwait(false))
                    changed.Add(job);
            }

            return changed;
        }
    }

    /// <summary>Applies an event to the record of an id, which the transaction has locked.</summary>
    private async Task<bool> ChangeAsync(
        ITransaction transaction,
        string id,
        JobEvent happening,
        CancellationToken cancellation
    )
    {
        var own = QueueTransaction.Of(transaction);
        var before = (await Table.ReadAsync(transaction, [id], cancellation).ConfigureAwait(false))[0];
        var job = before?.Job;
        var completed = own.Completed?.Queue == Name ? own.Completed?.Job : null;
        if (job is null && happening is JobEvent.Reschedule later && completed?.Id == id)
            happening = new JobEvent.Enqueue(JobTransitions.Repeat(completed, later));
        if (JobTransitions.Apply(job, happening) is not { } change)
            return false;
        if (happening is JobEvent.Complete)
            own.Completed = (Name, job!);
        if (job is { State: JobState.Running } && happening is JobEvent.Cancel or JobEvent.Discard(JobState.Running))
            await InterruptAsync(transaction, job, cancellation).ConfigureAwait(false);

        // A dead letter that is retried takes its id back, unless another job waits under it.
        if (change.Job is { Origin: { } origin, State: JobState.Waiting } retried)
        {
            await transaction.LockAsync(Table.RecordOf(origin), wait: null, cancellation).ConfigureAwait(false);
            var enqueue = new JobEvent.Enqueue(retried with { Id = origin, Origin = null });
            if (!await ChangeAsync(transaction, origin, enqueue, cancellation).ConfigureAwait(false))
                return false;
            change = new JobChange(Job: null);
        }

        List<JobWrite> writes = [new(before, change.Job)];
        if (change.SetAside is { } letter)
            writes.Add(new JobWrite(Before: null, letter));
        await WriteAsync(transaction, writes, cancellation).ConfigureAwait(false);
        return true;
    }

    /// <summary>Turns the lease of a running job into holds on its keys, because its record is deleted.</summary>
    private async Task InterruptAsync(ITransaction transaction, JobRecord job, CancellationToken cancellation)
    {
        var leaseEnd = await Leases.EndAsync(transaction, job, cancellation).ConfigureAwait(false);
        var rest = leaseEnd - TimestampLayout.TimeOf(transaction.ReadTimestamp);
        if (rest <= TimeSpan.Zero)
            return;
        var until = QueueClock.Now(transaction, transaction.ReadTimestamp) + rest;
        await Keys.HoldAsync(transaction, job, until, cancellation).ConfigureAwait(false);
    }

    /// <summary>Changes records, and the lines that their jobs join or leave.</summary>
    private async Task WriteAsync(ITransaction transaction, List<JobWrite> writes, CancellationToken cancellation)
    {
        var left = new List<JobKey>();
        for (var i = 0; i < writes.Count; i++)
        {
            var (before, after) = writes[i];
            var places = before?.Job.Places ?? [];
            if (places.Length > 0)
                left.AddRange(places.Except(after?.Places ?? []).Select(place => place.Key));
            if (after is { State: JobState.Waiting, SequencePlace: { } place } && !places.Contains(place))
            {
                var arrived = await Keys.ArriveAsync(transaction, after, place.Key, cancellation).ConfigureAwait(false);
                writes[i] = new JobWrite(before, arrived);
            }
        }

        await Table.WriteAsync(transaction, writes, cancellation).ConfigureAwait(false);
        await Keys.AdvanceAsync(transaction, [.. left.Distinct()], skipsLocked: false, cancellation)
            .ConfigureAwait(false);
    }
}
