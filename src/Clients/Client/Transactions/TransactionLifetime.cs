using System.Runtime.ExceptionServices;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Tracks whether a transaction is open, committing or has ended, and counts its running calls. Its lock guards the
/// transaction's state. Thread-safe.
/// </summary>
internal sealed class TransactionLifetime(Transaction transaction)
{
    private readonly Lock _gate = new();
    private int _runningCalls;
    private volatile bool _hasEnded;

    /// <summary>Completes when the commit has succeeded or failed; null until it begins.</summary>
    private TaskCompletionSource? _commit;

    public bool IsOpen => !_hasEnded;

    public bool HasRunningCalls => Volatile.Read(ref _runningCalls) > 0;

    public bool IsCommitting => _commit is { Task.IsCompleted: false };

    /// <summary>The error that has ended the transaction; null if none.</summary>
    public Exception? Failure { get; private set; }

    public static InvalidOperationException CallsAreRunning(string refusal) =>
        new($"{refusal} while calls of the transaction are still running: await them first");

    public Lock.Scope Enter() => _gate.EnterScope();

    /// <summary>Takes the lock, or throws if the transaction has ended.</summary>
    public Lock.Scope EnterIfOpen()
    {
        var scope = Enter();
        if (IsOpen)
            return scope;
        scope.Dispose();
        throw Ended();
    }

    /// <summary>Like <see cref="EnterIfOpen"/>, but also throws if calls are running.</summary>
    public Lock.Scope EnterIfIdle(string refusal)
    {
        var scope = EnterIfOpen();
        if (_runningCalls == 0)
            return scope;
        scope.Dispose();
        throw CallsAreRunning(refusal);
    }

    public void ThrowIfEnded()
    {
        if (_hasEnded)
            throw Ended();
    }

    public RunningCall StartCall()
    {
        using (EnterIfOpen())
            _runningCalls++;
        return new RunningCall(this);
    }

    /// <summary>Ends the transaction for all other calls, so the commit has its state to itself.</summary>
    /// <returns>False if calls are running.</returns>
    public bool TryStartCommit()
    {
        using (EnterIfOpen())
        {
            if (_runningCalls > 0)
                return false;
            _runningCalls++;
            _commit = new TaskCompletionSource();
            _hasEnded = true;
            return true;
        }
    }

    public void EndCommit(Exception? failure)
    {
        Failure = failure;
        EndCall();
        _commit!.SetResult();
    }

    /// <returns>False if the transaction had ended, or is committing.</returns>
    public bool TryAbort(Exception? failure)
    {
        lock (_gate)
        {
            if (_hasEnded)
                return false;
            Failure = failure;
            _hasEnded = true;
            FreeIfDone();
            return true;
        }
    }

    /// <summary>Waits for a running commit, and throws the error that has ended the transaction.</summary>
    public async Task ThrowIfFailedAsync()
    {
        if (_commit is not null)
            await _commit.Task.ConfigureAwait(false);
        if (Failure is not null)
            ExceptionDispatchInfo.Throw(Failure);
    }

    private void EndCall()
    {
        lock (_gate)
        {
            _runningCalls--;
            FreeIfDone();
        }
    }

    private void FreeIfDone()
    {
        if (_hasEnded && _runningCalls == 0)
            transaction.Free();
    }

    /// <summary>
    /// Returns the error for calls on a finished transaction. Concurrent calls share a conflict, so each of them leads
    /// to a retry.
    /// </summary>
    private Exception Ended() =>
        Failure is TxnRetryableException or OperationCanceledException && _commit is null
            ? Failure
            : new InvalidOperationException(
                $"transaction {transaction.StartTimestamp} has ended, so this call has no effect: "
                    + "await all calls and scans of a transaction before you commit it, roll it back or dispose of it",
                Failure
            );

    public readonly struct RunningCall(TransactionLifetime lifetime) : IDisposable
    {
        public void Dispose() => lifetime.EndCall();
    }
}
