using TiKvActors.Client.Transactions;
using Effect = System.Action<TiKvActors.Client.Tests.Programs.TransactionModel>;

namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// Makes random calls of one transaction, as a careless application would: it doesn't always await them, and continues
/// after errors.
/// </summary>
internal sealed class RandomTransaction(ProgramRun run, string name, ITransaction transaction, TransactionOptions mode)
{
    /// <summary>
    /// The calls in the order in which they were made, each with what its result means for the model.
    /// </summary>
    private readonly List<Task<Effect?>> _calls = [];

    private readonly List<Savepoint> _savepoints = [];
    private int _running;
    private bool _hasEndedWithRunningCalls;
    private bool _hasRolledBack;
    private bool _isReportedCommitted;
    private bool _isUndetermined;
    private ulong _deadline = ulong.MaxValue;

    public ulong? CommitTs { get; private set; }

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
        NoteOutcome(
            "commit",
            await Record.ExceptionAsync(() => transaction.CommitBeforeAsync(_deadline, token)),
            token
        );
    }

    /// <summary>Must be called just before a commit.</summary>
    public void NoteRunningCalls() => _hasEndedWithRunningCalls |= transaction.IsOpen && _running > 0;

    public void NoteEndOfRun(Exception? failure, CancellationToken token)
    {
        if (!_hasRolledBack)
            NoteOutcome("run", failure, token);
    }

    /// <summary>
    /// Waits for all calls of the ended transaction, and adds its writes to the history if it is committed.
    /// </summary>
    public async Task<TransactionModel> ConcludeAsync(ITransactionClient client)
    {
        for (var i = 0; i < _calls.Count; i++)
            await _calls[i];
        CommitTs = _isUndetermined ? await FindOutcomeAsync(client) : transaction.CommitTimestamp;
        var model = new TransactionModel(name, mode, ((Transaction)transaction).ReadTimestamp, CommitTs, run.History);
        foreach (var call in _calls)
            (await call)?.Invoke(model);
        if (CommitTs is not { } commitTs)
        {
            Assert.False(_isReportedCommitted && model.HasKeys, $"{name} has succeeded without a commit");
            return model;
        }

        Assert.True(_isReportedCommitted || _isUndetermined, $"{name} has failed, but is committed");
        Assert.True(commitTs < _deadline, $"{name} is committed after its deadline");
        run.History.Add(commitTs, model.Writes);
        return model;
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
        var keys = run.Random.GetItems(History.Keys, run.Random.Next(4));
        var value = run.OneIn(10) ? "" : $"{name}.{_calls.Count}";
        return run.Random.Next(16) switch
        {
            < 3 => CallAsync($"get {key}", token => GetAsync(key, token)),
            3 => CallAsync($"batch get {string.Concat(keys)}", token => BatchGetAsync(keys, token)),
            < 6 => CallAsync($"scan from {key}", token => ScanAsync(key, token)),
            < 9 => CallAsync($"put {key}={value}", token => WriteAsync(key, value, token)),
            9 => CallAsync($"delete {key}", token => WriteAsync(key, null, token)),
            10 => CallAsync($"insert {key}={value}", token => InsertAsync(key, value, token)),
            11 => CallAsync($"lock {key}", token => LockAsync([key], token)),
            12 => CallAsync($"lock {string.Concat(keys)}", token => LockAsync(keys, token)),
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
                return effect;
            }
            catch (Exception e) when (MayEndAnyCall(e, token))
            {
                run.Note($"{name} {what}: {e.GetType().Name}");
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
        var value = await transaction.GetStringAsync(key, token);
        return model => model.Read(key, value);
    }

    private async Task<Effect> BatchGetAsync(string[] keys, CancellationToken token)
    {
        var pairs = keys.Zip(await transaction.BatchGetAsync(keys, token)).ToList();
        return model => pairs.ForEach(pair => model.Read(pair.First, pair.Second.S()));
    }

    private async Task<Effect> LockAsync(string[] keys, CancellationToken token)
    {
        TimeSpan? wait = run.OneIn(2) ? null : TimeSpan.FromMilliseconds(run.Random.Next(3) * 50);
        var pairs = keys.Zip(await transaction.LockAsync([.. keys], wait, token)).ToList();
        return model => pairs.ForEach(pair => model.Lock(pair.First, pair.Second.S()));
    }

    private async Task<Effect> WriteAsync(string key, string? value, CancellationToken token)
    {
        await (value is null ? transaction.DeleteAsync(key, token) : transaction.PutAsync(key, value, token));
        return model => model.Write(key, value);
    }

    private async Task<Effect> InsertAsync(string key, string value, CancellationToken token)
    {
        try
        {
            await transaction.InsertAsync(key, value, token);
            return model => model.Insert(key, value);
        }
        catch (KeyExistsException)
        {
            return model => model.ReadExistence(key, exists: true);
        }
    }

    private async Task<Effect> ScanAsync(string start, CancellationToken token)
    {
        var range = History.Keys.SkipWhile(key => key != start).Take(run.Random.Next(1, 8)).ToList();
        var end = range[^1] == History.Keys[^1] ? "" : $"{(char)(range[^1][0] + 1)}";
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

            if (!mode.Pessimistic && transaction is { IsOpen: true, PrimaryKey: not null } && run.OneIn(3))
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
