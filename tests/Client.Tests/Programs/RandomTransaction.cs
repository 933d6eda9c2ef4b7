using Effect = System.Action<TiKvActors.Client.Tests.Programs.TransactionModel>;

namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// Makes random calls of one transaction, as a careless application would: it doesn't always await them, and continues
/// after errors.
/// </summary>
/// <param name="shard">The key to which the transaction's client adds.</param>
internal sealed class RandomTransaction(
    ProgramRun run,
    string name,
    ITransaction transaction,
    TransactionOptions mode,
    string shard
)
{
    /// <summary>
    /// The calls in the order in which they were made, each with what its result means for the model.
    /// </summary>
    private readonly List<Task<Effect?>> _calls = [];

    private readonly List<Savepoint> _savepoints = [];
    private readonly ConflictModel _conflicts = new(name, mode);
    private readonly TimeSpan _began = run.Now;
    private TransactionModel? _model;

    /// <summary>True if concurrent calls wait for each other, which needs the clock to advance.</summary>
    private bool _takesTurns = mode.Pessimistic;
    private int _running;
    private bool _hasEndedWithRunningCalls;
    private bool _hasRolledBack;
    private bool _isReportedCommitted;
    private bool _isUndetermined;
    private ulong _deadline = ulong.MaxValue;

    public ulong? CommitTs { get; private set; }

    /// <summary>The keys that the transaction writes; empty until <see cref="Replay"/>.</summary>
    public IEnumerable<string> Written => _model?.Writes.Keys ?? [];

    public async Task RunAsync()
    {
        for (var steps = run.Random.Next(1, 9); steps > 0; steps--)
        {
            var call = MakeAnyCallAsync();
            if (!run.OneIn(3))
                await call;
            if (run.OneIn(4))
                await run.Network.PauseAsync(60);
        }

        while (_running > 0 && !run.OneIn(8))
            await Task.WhenAll(_calls);
    }

    /// <summary>Commits or rolls back.</summary>
    public async Task EndAsync()
    {
        if (run.OneIn(8))
        {
            run.Note($"{name} rolls back");
            _hasRolledBack = transaction.IsOpen;
            transaction.RollBack();
            return;
        }

        if (run.OneIn(4))
            _deadline = transaction.StartTimestamp + ((ulong)run.Random.Next(300) << 18);
        NoteRunningCalls();
        var token = run.AnyToken();
        var failure = await Record.ExceptionAsync(() => transaction.CommitBeforeAsync(_deadline, token));
        _conflicts.Conflict ??= failure as WriteConflictException;
        NoteOutcome("commit", failure, token);
    }

    /// <summary>Must be called just before a commit.</summary>
    public void NoteRunningCalls() => _hasEndedWithRunningCalls |= transaction.IsOpen && _running > 0;

    public void NoteEndOfRun(Exception? failure, CancellationToken token)
    {
        if (!_hasRolledBack)
            NoteOutcome("run", failure, token);
    }

    /// <summary>Waits for all calls of the ended transaction, and finds out whether it is committed.</summary>
    public async Task ConcludeAsync(ITransactionClient client)
    {
        for (var i = 0; i < _calls.Count; i++)
            await _calls[i];
        CommitTs = _isUndetermined ? await FindOutcomeAsync(client) : transaction.CommitTimestamp;
    }

    /// <summary>Checks the results of the calls, and adds the commit to a history that has all earlier ones.</summary>
    public void Replay()
    {
        // A transaction may have failed because its locks were lost. The stores' values then say nothing about them.
        if (mode.Pessimistic && CommitTs is null && run.Network.HasFaults && !_isReportedCommitted)
            return;
        _model = new TransactionModel(name, mode, transaction.ReadTimestamp, CommitTs, run.History);
        foreach (var call in _calls)
            call.Result?.Invoke(_model);
        if (CommitTs is not { } commitTs)
        {
            Assert.False(_isReportedCommitted && _model.HasKeys, $"{name} has succeeded without a commit");
            return;
        }

        Assert.True(_isReportedCommitted || _isUndetermined, $"{name} has failed, but is committed");
        Assert.True(commitTs < _deadline, $"{name} is committed after its deadline");
        run.History.Add(commitTs, _model.Writes);
    }

    /// <summary>Checks the commit or the conflict against the complete history.</summary>
    public void CheckOutcome()
    {
        _model?.CheckCommit();
        if (!run.Network.HasFaults)
            _conflicts.Check(transaction.ReadTimestamp, run.History, key =>
                run.Network.WasLocked(key, _began, except: transaction.StartTimestamp)
            );
    }

    private void NoteOutcome(string call, Exception? failure, CancellationToken token)
    {
        run.Note(
            $"{name} {call}: {failure?.GetType().Name ?? "committed"} ({transaction.StartTimestamp}, "
                + $"{transaction.CommitTimestamp})"
        );
        _isReportedCommitted |= failure is null;
        _isUndetermined |= failure is UndeterminedException;
        Assert.False(failure is null && _hasEndedWithRunningCalls, $"{name} is committed while its calls are running");
        var isDocumented = failure switch
        {
            null or KeyExistsException => true,
            InvalidOperationException => _hasEndedWithRunningCalls,
            UndeterminedException => run.Network.HasFaults,
            _ => MayEndAnyCall(failure, token),
        };
        Assert.True(isDocumented, $"{name} has failed with {failure}");
    }

    private bool MayEndAnyCall(Exception failure, CancellationToken token) =>
        failure switch
        {
            OperationCanceledException { CancellationToken: var cause } => cause.IsCancellationRequested
                && (cause == token || !transaction.IsOpen),
            TxnRetryableException or InvalidOperationException => !transaction.IsOpen,
            _ => failure is DeadlineExceededException,
        };

    private async Task<ulong?> FindOutcomeAsync(ITransactionClient client)
    {
        while (true)
        {
            try
            {
                return await client.FindOutcomeAsync(transaction.StartTimestamp, transaction.PrimaryKey!);
            }
            catch (DeadlineExceededException)
            {
                run.Note($"{name}: the search for the outcome timed out");
            }
        }
    }

    private Task MakeAnyCallAsync()
    {
        var key = run.AnyKey();
        var keys = run.Random.GetItems(History.PlainKeys, run.Random.Next(4));
        var value = run.OneIn(10) ? "" : $"{name}.{_calls.Count}";
        return run.Random.Next(23) switch
        {
            < 3 => CallAsync($"get {key}", token => GetAsync(key, token)),
            3 => CallAsync($"batch get {string.Concat(keys)}", token => BatchGetAsync(keys, token)),
            < 6 => CallAsync($"scan from {key}", token => ScanAsync(key, token)),
            < 9 => CallAsync($"put {key}={value}", token => WriteAsync(key, value, token)),
            9 => CallAsync($"delete {key}", token => WriteAsync(key, null, token)),
            10 => CallAsync($"insert {key}={value}", token => InsertAsync(key, value, token)),
            11 => CallAsync($"lock {key}", token => LockAsync([key], token)),
            12 => CallAsync($"lock {string.Concat(keys)}", token => LockAsync(keys, token)),
            13 => CallAsync($"delete range from {key}", token => DeleteRangeAsync(key, token)),
            < 16 => CallAsync("add to counter", AddAsync),
            16 => CallAsync("get counter", GetCounterAsync),
            17 when mode.Pessimistic => CallAsync($"lock available from {key}", token =>
                LockAvailableAsync(key, token)
            ),
            > 20 => CallAsync($"count from {key}", token => CountAsync(key, token)),
            _ => UseSavepointAsync(),
        };
    }

    private Task<Effect?> CallAsync(string what, Func<CancellationToken, Task<Effect>> call)
    {
        // The place is taken first, because a scan makes further calls.
        var place = _calls.Count;
        _calls.Add(Task.FromResult<Effect?>(null));
        return _calls[place] = ObserveAsync();

        async Task<Effect?> ObserveAsync()
        {
            var token = run.AnyToken();
            run.Note($"{name} {what}");
            _running++;
            try
            {
                var effect = await call(token);
                Assert.True(transaction.IsOpen, $"{name} has ended, but its {what} succeeds");
                var stored = run.StoredValues();
                return model =>
                {
                    model.Stored = stored;
                    effect(model);
                };
            }
            catch (Exception e) when (MayEndAnyCall(e, token))
            {
                run.Note($"{name} {what}: {e.GetType().Name}");
                _conflicts.Conflict ??= e as WriteConflictException;
                return null;
            }
            finally
            {
                _running--;
            }
        }
    }

    private async Task<Effect> GetAsync(string key, CancellationToken token)
    {
        _conflicts.Read(key);
        var value = await transaction.GetStringAsync(key, token);
        return model => model.Read(key, value);
    }

    private async Task<Effect> BatchGetAsync(string[] keys, CancellationToken token)
    {
        _conflicts.Read(keys);
        var pairs = keys.Zip(await transaction.BatchGetAsync(keys, token)).ToList();
        return model => pairs.ForEach(pair => model.Read(pair.First, pair.Second.S()));
    }

    private async Task<Effect> LockAsync(string[] keys, CancellationToken token)
    {
        _conflicts.Lock(keys);
        TimeSpan? wait = run.OneIn(2) ? null : TimeSpan.FromMilliseconds(run.Random.Next(3) * 50);
        var pairs = keys.Zip(await transaction.LockAsync([.. keys], wait, token)).ToList();
        return model => pairs.ForEach(pair => model.Lock(pair.First, pair.Second.S()));
    }

    private async Task<Effect> WriteAsync(string key, string? value, CancellationToken token)
    {
        _conflicts.Write(key);
        await (value is null ? transaction.DeleteAsync(key, token) : transaction.PutAsync(key, value, token));
        return model => model.Write(key, value);
    }

    private async Task<Effect> InsertAsync(string key, string value, CancellationToken token)
    {
        _conflicts.Write(key);
        try
        {
            await transaction.InsertAsync(key, value, token);
            return model => model.Insert(key, value);
        }
        catch (KeyExistsException)
        {
            return model => model.RefuseInsert(key);
        }
    }

    private async Task<Effect> DeleteRangeAsync(string start, CancellationToken token)
    {
        _takesTurns = true;
        var (range, end) = AnyRangeFrom(start);
        _conflicts.Read(range);
        _conflicts.Write(range);
        var count = await transaction.DeleteRangeAsync(start, end, token);
        return model => model.DeleteRange(range, count);
    }

    private async Task<Effect> CountAsync(string start, CancellationToken token)
    {
        var (range, end) = AnyRangeFrom(start);
        _conflicts.Read(range);
        int? limit = run.OneIn(2) ? run.Random.Next(1, 4) : null;
        var count = await transaction.CountAsync(new KeyRange(start, end), limit, token);
        return model => model.Count(range, limit, count);
    }

    private async Task<Effect> AddAsync(CancellationToken token)
    {
        _takesTurns = true;
        var amount = run.Random.Next(1, 1000);
        _conflicts.Lock(shard);
        await transaction.AddToCounterAsync(History.Counter, amount, token);
        return model => model.Add(shard, amount);
    }

    private async Task<Effect> GetCounterAsync(CancellationToken token)
    {
        _conflicts.Read(History.Shards);
        var sum = await transaction.GetCounterAsync(History.Counter, token);
        return model => model.ReadCounter(sum);
    }

    private async Task<Effect> LockAvailableAsync(string start, CancellationToken token)
    {
        var (range, end) = AnyRangeFrom(start);
        var limit = run.Random.Next(1, 3);
        var pairs = (await transaction.LockAvailableAsync(new KeyRange(start, end), limit, token)).ToList();
        var keys = pairs.ConvertAll(pair => pair.KeyString);
        Assert.Equal(range.Intersect(keys).Take(limit), keys);
        return model => pairs.ForEach(pair => model.LockAvailable(pair.KeyString, pair.ValueString));
    }

    private (List<string> Keys, string End) AnyRangeFrom(string start)
    {
        var rest = History.Keys.SkipWhile(key => key != start).ToList();
        var count = run.Random.Next(1, 8);
        return count < rest.Count ? (rest[..count], rest[count]) : (rest, "");
    }

    private async Task<Effect> ScanAsync(string start, CancellationToken token)
    {
        var (range, end) = AnyRangeFrom(start);
        _conflicts.Read(range);
        var options = new ScanOptions
        {
            Reverse = run.OneIn(2),
            KeysOnly = run.OneIn(4),
            Limit = run.OneIn(3) ? 2 : null,
        };
        var found = new OrderedDictionary<string, string>();
        await foreach (var pair in transaction.ScanAsync(start, end, options, token))
        {
            found.Add(pair.KeyString, pair.ValueString);
            if (!run.OneIn(4))
                continue;
            // Between two pairs, a scan is not running.
            _running--;
            await MakeAnyCallAsync();
            _running++;
        }

        if (options.Reverse)
            range.Reverse();
        Assert.Equal(range.Where(found.ContainsKey).Take(options.Limit ?? int.MaxValue), found.Keys);
        var covered = found.Count == options.Limit ? range[..(range.IndexOf(found.Keys.Last()) + 1)] : range;
        return options.KeysOnly
            ? model => covered.ForEach(key => model.ReadExistence(key, found.ContainsKey(key)))
            : model => covered.ForEach(key => model.Read(key, found.GetValueOrDefault(key)));
    }

    private Task<Effect?> UseSavepointAsync() => CallAsync("savepoint", _ =>
        {
            if (_running > 1 && transaction.IsOpen)
            {
                Assert.Throws<InvalidOperationException>(transaction.SetSavepoint);
                return Task.FromResult<Effect>(_ => { });
            }

            if (_savepoints.Count == 0 || run.OneIn(3))
            {
                var added = transaction.SetSavepoint();
                _savepoints.Add(added);
                return Task.FromResult<Effect>(model => model.SetSavepoint(added));
            }

            if (!_takesTurns && transaction is { IsOpen: true, PrimaryKey: not null } && run.OneIn(3))
                WriteOnSeveralThreads();
            var index = run.Random.Next(_savepoints.Count);
            var earlier = _savepoints[index];
            run.Note($"{name} returns to savepoint {index}");
            _savepoints.RemoveRange(index + 1, _savepoints.Count - index - 1);
            transaction.RollBackTo(earlier);
            return Task.FromResult<Effect>(model => model.RollBackTo(earlier));
        });

    /// <summary>
    /// Writes and reads other keys. That sends nothing, so the seed stays repeatable if the caller undoes the writes.
    /// </summary>
    private void WriteOnSeveralThreads()
    {
        const int Count = 1000;
        var next = 0;
        using var start = new Barrier(2);
        var other = Task.Factory.StartNew(Write, TaskCreationOptions.LongRunning);
        Write();
        other.Wait();
        var own = transaction.BatchGetAsync(Enumerable.Range(1, Count).Select(i => $"{i}"));
        Assert.True(own.IsCompletedSuccessfully, $"{name} has lost a write of one of its threads");

        void Write()
        {
            start.SignalAndWait();
            for (var i = Interlocked.Increment(ref next); i <= Count; i = Interlocked.Increment(ref next))
                transaction.PutAsync($"{i}", "").Wait();
        }
    }
}
