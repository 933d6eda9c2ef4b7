namespace TiKvActors.Client.Queues;

/// <summary>
/// Lets the jobs of a sequence start one after the other. Each transaction that starts, blocks or ends one writes the
/// sequence's key, so any two of them conflict. An enqueue doesn't. See docs/internals/queues.md.
/// </summary>
internal sealed class JobSequences(QueueTable table)
{
    /// <summary>Writes the sequence's key, and lets its first job wait for a worker if that is blocked.</summary>
    /// <param name="wait">How long a pessimistic transaction waits for each lock; null for the call timeout.</param>
    /// <returns>The id of the job that is next, or null; and the earliest time at which it may start.</returns>
    public async Task<(string? First, DateTimeOffset From)> AdvanceAsync(
        ITransaction transaction,
        string sequence,
        TimeSpan? wait,
        CancellationToken cancellation
    )
    {
        var key = KeyOf(sequence);
        // After this read, the lock fails if the snapshot lacks another transaction's step.
        await transaction.GetAsync(key, cancellation).ConfigureAwait(false);
        var stored = await transaction.LockAsync(key, wait, cancellation).ConfigureAwait(false);
        var from = stored is null ? default : TupleKey.FromBytes(stored).Get<DateTimeOffset>(0);
        var writing = stored is null
            ? transaction.DeleteAsync(key, cancellation)
            : transaction.PutAsync(key, stored, cancellation);
        await writing.ConfigureAwait(false);
        if (await FindFirstAsync(transaction, sequence, cancellation).ConfigureAwait(false) is not { } first)
            return (null, from);
        if (first.State != JobState.Blocked)
            return (first.Id, from);
        var locked = await table.Jobs.LockAsync(transaction, first.Id, wait, cancellation).ConfigureAwait(false);
        if (JobTransitions.Apply(locked, new JobEvent.Admit(from)) is { Job: { } admitted })
            await table.Jobs.PutAsync(transaction, admitted, cancellation).ConfigureAwait(false);
        return (first.Id, from);
    }

    /// <summary>Keeps a sequence's next job waiting until the handler of a cancelled one has noticed that.</summary>
    public async Task HoldAsync(
        ITransaction transaction,
        string sequence,
        DateTimeOffset leaseEnd,
        CancellationToken cancellation
    )
    {
        var stored = await transaction.GetAsync(KeyOf(sequence), cancellation).ConfigureAwait(false);
        if (stored is null || TupleKey.FromBytes(stored).Get<DateTimeOffset>(0) < leaseEnd)
            await transaction.PutAsync(KeyOf(sequence), new TupleKey(leaseEnd), cancellation).ConfigureAwait(false);
    }

    /// <summary>Notes when the sequence's next attempt may start, because one of its jobs starts now.</summary>
    public Task NoteStartAsync(
        ITransaction transaction,
        JobRecord job,
        DateTimeOffset now,
        CancellationToken cancellation
    ) =>
        job.Interval > TimeSpan.Zero
            ? transaction.PutAsync(KeyOf(job.Sequence!), new TupleKey(now + job.Interval), cancellation)
            : transaction.DeleteAsync(KeyOf(job.Sequence!), cancellation);

    private TupleKey KeyOf(string sequence) => table.KeyOf("sequence", sequence);

    /// <returns>Null if the sequence is empty, or begins with a job that waits for another of its id.</returns>
    private async Task<JobRecord?> FindFirstAsync(
        ITransaction transaction,
        string sequence,
        CancellationToken cancellation
    )
    {
        // A job that is enqueued meanwhile waits for a worker, which looks again.
        var reader = transaction.WithoutValidation();
        var query = table.BySequence.Query;
        while (
            await query
                .ScanEntriesAsync(reader, new(sequence), after: null, limit: 1, cancellation)
                .ConfigureAwait(false)
                is [var entry]
        )
        {
            var place = (sequence, entry.Value.Get<ulong>(1));
            var job = await table.Jobs.GetAsync(reader, entry.Owner.Get<string>(0), cancellation).ConfigureAwait(false);
            if (job is not null && job.Places.Contains(place))
                return (job.Sequence, job.Order) == place ? job : null;
            // Its record was deleted directly.
            await transaction.DeleteAsync(entry.Pair.Key, cancellation).ConfigureAwait(false);
        }

        return null;
    }
}
