using TiKvActors.Client.Tables;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Queues;

/// <param name="First">The id of the job that is next; null if there is none, or it waits for its id.</param>
/// <param name="From">The earliest time at which that job may start.</param>
internal readonly record struct Turn(string? First, DateTimeOffset From);

/// <summary>
/// Decides whose turn it is: a job starts only if it is first in the line of each of its keys, and none of them has a
/// hold. Each transaction that starts, blocks or ends a job in a line writes that key's hold, so any two of them
/// conflict. An enqueue doesn't. See docs/internals/queues.md.
/// </summary>
internal sealed class JobKeys(QueueTable table)
{
    private static readonly ScanOptions _first = new() { Limit = 1 };
    private static readonly ScanOptions _last = new() { Limit = 1, Reverse = true };

    /// <summary>Writes the holds of distinct keys, and lets their first jobs wait for a worker.</summary>
    /// <param name="skipsLocked">True to leave out the keys for which a pessimistic transaction would wait.</param>
    public async Task<Dictionary<JobKey, Turn>> AdvanceAsync(
        ITransaction transaction,
        List<JobKey> keys,
        bool skipsLocked,
        CancellationToken cancellation
    )
    {
        if (keys.Count == 0)
            return [];
        var holds = await transaction.LockEachAsync(keys, HoldOf, skipsLocked, cancellation).ConfigureAwait(false);
        await WriteAsync(transaction, holds, cancellation).ConfigureAwait(false);
        var firsts = await Task.WhenAll(holds.Select(hold => FindFirstAsync(transaction, hold.Item, cancellation)))
            .ConfigureAwait(false);
        var turns = new Dictionary<JobKey, Turn>();
        var blocked = new List<(JobKey Key, StoredJob First)>();
        foreach (var ((key, hold), first) in holds.Zip(firsts))
        {
            if (first is { Job.State: JobState.Blocked })
                blocked.Add((key, first));
            turns[key] = new Turn(first?.Job.Id, hold is null ? default : QueueTable.EndOf(hold));
        }

        var locked = await transaction
            .LockEachAsync(blocked, own => table.RecordOf(own.First.Job.Id), skipsLocked, cancellation)
            .ConfigureAwait(false);
        var admitted = locked.ConvertAll(own => own.Item);
        var writes = admitted
            .DistinctBy(own => own.First.Job.Id)
            .Select(own => own.First.After(new JobEvent.Admit(turns[own.Key].From)));
        await table.WriteAsync(transaction, [.. writes], cancellation).ConfigureAwait(false);
        foreach (var (key, _) in blocked.Except(admitted))
            turns.Remove(key);
        return turns;
    }

    /// <summary>Deletes the holds of jobs that start now, and adds those of their intervals.</summary>
    public Task NoteStartsAsync(
        ITransaction transaction,
        List<JobRecord> jobs,
        DateTimeOffset now,
        CancellationToken cancellation
    )
    {
        var holds =
            from job in jobs
            from key in job.ContestedKeys
            let hasInterval = job.Interval > TimeSpan.Zero && key.Text == job.Sequence
            select (key, hasInterval ? Encode(new TupleKey(now + job.Interval)) : null);
        return WriteAsync(transaction, holds, cancellation);
    }

    /// <summary>Holds the keys of a job that is deleted while it runs, until its handler must have noticed.</summary>
    public async Task HoldAsync(
        ITransaction transaction,
        JobRecord job,
        DateTimeOffset until,
        CancellationToken cancellation
    )
    {
        var stored = await transaction
            .LockEachAsync(job.Keys, HoldOf, skipsLocked: false, cancellation)
            .ConfigureAwait(false);
        var holds =
            from hold in stored
            let earlier = hold.Value is null ? DateTimeOffset.UnixEpoch : QueueTable.EndOf(hold.Value)
            where earlier < until
            select (hold.Item, Encode(new TupleKey(until, job.Claim, earlier)));
        await WriteAsync(transaction, holds, cancellation).ConfigureAwait(false);
    }

    /// <summary>Undoes <see cref="HoldAsync"/>, because the job's attempt has ended.</summary>
    /// <returns>The turns of the keys that the job has held.</returns>
    public async Task<IEnumerable<Turn>> ReleaseAsync(
        ITransaction transaction,
        JobRecord job,
        CancellationToken cancellation
    )
    {
        var stored = await transaction.BatchGetAsync(job.Keys.ConvertAll(HoldOf), cancellation).ConfigureAwait(false);
        var now = QueueClock.Now(transaction, transaction.ReadTimestamp);
        var released = new List<(JobKey Key, byte[]? Hold)>();
        foreach (var (key, value) in job.Keys.Zip(stored))
        {
            var hold = TupleKey.FromBytes(value ?? []);
            if (hold.Count < 3 || hold.Get<ulong>(1) != job.Claim)
                continue;
            var earlier = hold.Get<DateTimeOffset>(2);
            released.Add((key, earlier > now ? Encode(new TupleKey(earlier)) : null));
        }

        await WriteAsync(transaction, released, cancellation).ConfigureAwait(false);
        var keys = released.ConvertAll(own => own.Key);
        return (await AdvanceAsync(transaction, keys, skipsLocked: false, cancellation).ConfigureAwait(false)).Values;
    }

    /// <summary>
    /// Blocks a job that joins a sequence with other jobs, so that no claim meets it before its turn. Those jobs may
    /// end before the commit, so it leaves a notice for <see cref="AdmitArrivalsAsync"/>.
    /// </summary>
    public async Task<JobRecord> ArriveAsync(
        ITransaction transaction,
        JobRecord job,
        JobKey sequence,
        CancellationToken cancellation
    )
    {
        var firstOrder = QueueTransaction.Of(transaction).Arrivals.GetOrAdd((table.Name, sequence), job.Order);
        if (firstOrder == job.Order)
        {
            // Either response is safe, so the read needs no new timestamp, and is no part of the transaction.
            var client = TableCatalog.Of(transaction).Client;
            var others = client
                .SnapshotAt(client.Context.HighestTimestamp)
                .ScanAsync(table.LineOf(sequence), _last, cancellation);
            if (!await others.AnyAsync(cancellation).ConfigureAwait(false))
                return job;
        }

        var notice = table.Arrivals.Append(firstOrder, sequence.Text);
        await transaction.PutAsync(notice, "", cancellation).ConfigureAwait(false);
        return JobTransitions.Apply(job, new JobEvent.Block())!.Job!;
    }

    /// <summary>Advances the sequences that jobs have joined, and deletes their notices.</summary>
    /// <returns>False if notices remain, because other transactions have locked their sequences.</returns>
    public async Task<bool> AdmitArrivalsAsync(ITransactionClient transactions, CancellationToken cancellation)
    {
        var isDone = true;
        var notices = transactions.ScanPrefixAsync(table.Arrivals, options: null, cancellation);
        await foreach (var batch in notices.Chunk(QueueTable.SmallBatchJobs).ConfigureAwait(false))
        {
            var byKey = batch.ToLookup(notice => new JobKey(TupleKey.FromBytes(notice.Key).Get<string>(3)));
            isDone &= await transactions
                .RunAsync(transaction => AdmitAsync(transaction, byKey), QueueStore.Pessimistic, cancellation)
                .ConfigureAwait(false);
        }

        return isDone;

        async Task<bool> AdmitAsync(ITransaction transaction, ILookup<JobKey, Pair> byKey)
        {
            var keys = byKey.Select(group => group.Key).ToList();
            var turns = await AdvanceAsync(transaction, keys, skipsLocked: true, cancellation).ConfigureAwait(false);
            var deletions = turns.Keys.SelectMany(key => byKey[key]).Select(notice => new KeyWrite(Op.Del, notice.Key));
            await transaction.WriteAllAsync(deletions, cancellation).ConfigureAwait(false);
            return turns.Count == keys.Count;
        }
    }

    /// <returns>Null if the line is empty, or begins with a job that waits for another of its id.</returns>
    public async Task<StoredJob?> FindFirstAsync(ITransaction transaction, JobKey key, CancellationToken cancellation)
    {
        // A job that is enqueued meanwhile waits for a worker or leaves a notice, and so the line is read again.
        var reader = transaction.WithoutValidation();
        if (key.Id is { } id)
            return (await table.ReadAsync(reader, [id], cancellation).ConfigureAwait(false))[0];
        while (true)
        {
            var scan = reader.ScanAsync(table.LineOf(key), _first, cancellation);
            if (await scan.ToListAsync(cancellation).ConfigureAwait(false) is not [var pair])
                return null;
            var entry = new StoredEntry(table.ByPlace.Schema, pair);
            var place = new JobPlace(key, entry.Value.Get<ulong>(1));
            var owners = await table.ReadAsync(reader, [QueueTable.IdOf(entry)], cancellation).ConfigureAwait(false);
            if (owners is [{ Job: var job } stored] && job.Places.Contains(place))
                return job.Next?.SequencePlace == place ? null : stored;
            // Its record was written directly, or by a program that knows no series.
            await transaction.DeleteAsync(pair.Key, cancellation).ConfigureAwait(false);
        }
    }

    private static byte[]? Encode(TupleKey hold) => ((TikvBytes)hold).ToArray();

    private TikvBytes HoldOf(JobKey key) => table.Holds.Append(key.Text);

    /// <param name="holds">Null deletes the hold.</param>
    private Task WriteAsync(
        ITransaction transaction,
        IEnumerable<(JobKey Key, byte[]? Hold)> holds,
        CancellationToken cancellation
    ) =>
        transaction.WriteAllAsync(
            holds.Select(own => new KeyWrite(own.Hold is null ? Op.Del : Op.Put, HoldOf(own.Key), own.Hold ?? [])),
            cancellation
        );
}
