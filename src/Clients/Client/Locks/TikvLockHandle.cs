using Medallion.Threading;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Locks;

/// <summary>
/// One acquisition of a lock. It renews its lease until it is disposed of or lost. A paused process can't know that it
/// has lost the lock, so protect its writes with <see cref="CommitAsync"/> or <see cref="FencingToken"/>. Thread-safe.
/// </summary>
public class TikvLockHandle : IDistributedSynchronizationHandle
{
    private static readonly TimeSpan _releaseWait = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _lost = new();
    private readonly ITimer _renewal;
    private readonly ITimer _expiry;
    private volatile LeaseGrant _grant;
    private bool _hasEnded;
    private volatile bool _isReleased;

    /// <summary>The number of calls of <see cref="CommitAsync"/> that are running.</summary>
    private int _commits;

    /// <summary>The latest deadline of a commit whose outcome is unknown.</summary>
    private DateTimeOffset _inDoubtUntil;

    internal TikvLockHandle(DistributedLockStore key, LeaseGrant grant)
    {
        Key = key;
        _grant = grant;
        var time = key.Options.TimeProvider;
        var never = Timeout.InfiniteTimeSpan;
        _renewal = time.CreateTimer(state => _ = RenewAsync(), null, never, never);
        _expiry = time.CreateTimer(_ => Lose(), null, never, never);
        Extend(grant);
    }

    /// <summary>
    /// A number that is higher than that of every earlier acquisition of the lock. Send it with each write to another
    /// system, which must refuse a number below the highest that it has seen.
    /// </summary>
    public long FencingToken => _grant.Holder.Token;

    /// <summary>Cancelled when the lease could not be renewed in time. Disposal doesn't cancel it.</summary>
    public CancellationToken HandleLostToken => _lost.Token;

    /// <summary>
    /// Whether the lock is held, as far as this process can tell without a call. Once false, it stays false.
    /// </summary>
    public bool IsHeld
    {
        get
        {
            lock (_gate)
            {
                // The timers miss a suspension, and the wall clock that shows it may move backwards later.
                if (Key.TimeLeft(_grant) <= TimeSpan.Zero)
                    Lose();
                return !_hasEnded;
            }
        }
    }

    private protected DistributedLockStore Key { get; }

    private protected LockHolder Holder => _grant.Holder;

    /// <summary>
    /// Commits a transaction only while the lock is held. The next holder sees the transaction's writes, or they never
    /// happen. That holds through pauses, delayed requests and clock jumps. May be called in
    /// <see cref="ITransactionClient.RunAsync"/>. If the transaction's snapshot is older than the acquisition, the
    /// commit conflicts unless all that it has read is unchanged.
    /// </summary>
    /// <param name="transaction">An open transaction in the lock's cluster. It has ended afterwards.</param>
    /// <exception cref="LockLostException">The lock is lost or released; nothing was written.</exception>
    /// <inheritdoc cref="ITransaction.CommitAsync"/>
    public async Task CommitAsync(ITransaction transaction, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        if (BeginCommit() is not { } expires)
        {
            transaction.RollBack();
            throw new LockLostException(Key.Name);
        }

        try
        {
            RequireCurrentReads(transaction);
            var deadline = (ulong)TimestampLayout.Compose(expires.ToUnixTimeMilliseconds(), 0);
            await transaction.CommitBeforeAsync(deadline, cancellationToken).ConfigureAwait(false);
        }
        catch (CommitTooLateException)
        {
            await RenewAsync().ConfigureAwait(false);
            if (IsHeld)
                throw;
            throw new LockLostException(Key.Name);
        }
        catch (UndeterminedException)
        {
            lock (_gate)
                _inDoubtUntil = Holder.Expires;
            throw;
        }
        finally
        {
            lock (_gate)
                _commits--;
        }
    }

    /// <summary>
    /// Releases the lock, and waits up to 5 s for that. It stays taken until its lease expires if the cluster is
    /// unavailable, or if a transaction of <see cref="CommitAsync"/> could still commit. Never fails, and may be called
    /// again.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        Task release = ReleaseAsync();
        await release
            .WaitAsync(_releaseWait, Key.Options.TimeProvider)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <inheritdoc cref="DisposeAsync"/>
    public void Dispose()
    {
        GC.SuppressFinalize(this);
        SyncOverAsync.Wait(DisposeAsync());
    }

    /// <returns>False if the lock stays taken until its lease expires.</returns>
    internal async Task<bool> ReleaseAsync()
    {
        lock (_gate)
        {
            StopRenewing();
            var renewedAt = Holder.Expires - Key.Options.LeaseDuration;
            if (_commits > 0 || _inDoubtUntil > renewedAt)
                return false;
        }

        return _isReleased = _isReleased || await Key.ReleaseAsync(Holder.Id, "release").ConfigureAwait(false);
    }

    /// <summary>Ends the handle without releasing the lock.</summary>
    /// <returns>False if it had ended already.</returns>
    internal bool StopRenewing()
    {
        lock (_gate)
        {
            _renewal.Dispose();
            _expiry.Dispose();
            return !Interlocked.Exchange(ref _hasEnded, true);
        }
    }

    /// <summary>Handles the response to a renewal or an upgrade. Responses may come in any order.</summary>
    /// <param name="grant">Null if the lock's record no longer has this holder.</param>
    private protected void Extend(LeaseGrant? grant)
    {
        lock (_gate)
        {
            if (grant is null || !IsHeld)
            {
                Lose();
                return;
            }

            if (grant.Holder.Token >= Holder.Token && grant.Holder.Expires >= Holder.Expires)
                _grant = grant;
            Schedule(_renewal, Key.Options.Renewal - Key.AgeOf(_grant));
            Schedule(_expiry, Key.TimeLeft(_grant));
        }
    }

    /// <summary>The fencing token is a timestamp whose snapshot has all commits of earlier holders.</summary>
    private void RequireCurrentReads(ITransaction transaction)
    {
        var isOlder = transaction.ReadTimestamp != 0 && transaction.ReadTimestamp < (ulong)FencingToken;
        if (!isOlder || (transaction is Transaction own && own.TryRequireCurrentReads()))
            return;
        transaction.RollBack();
        throw new TxnRetryableException(
            $"the transaction is older than the acquisition of the lock \"{Key.Name}\", and its reads cannot be "
                + "validated: begin it after the acquisition"
        );
    }

    /// <returns>The end of the lease; null if the lock is not held.</returns>
    private DateTimeOffset? BeginCommit()
    {
        lock (_gate)
        {
            if (!IsHeld)
                return null;
            _commits++;
            return Holder.Expires;
        }
    }

    private async Task RenewAsync()
    {
        try
        {
            Extend(IsHeld ? await Key.RenewAsync(Holder.Id, CancellationToken.None).ConfigureAwait(false) : null);
        }
        catch (Exception e) when (e is TikvException or ObjectDisposedException or InvalidDataException)
        {
            Key.LogFailure("renew", Key.Name, e.Message);
            // A flashback reverts the lock's record, so others can take the lock as soon as it has ended.
            if (e is ObjectDisposedException or ServerErrorException { ClosedBy: not null })
                Lose();
            else
                Schedule(_renewal, Key.Options.Renewal / 5);
        }
    }

    private void Schedule(ITimer timer, TimeSpan delay)
    {
        lock (_gate)
        {
            if (!_hasEnded)
                timer.Change(delay > TimeSpan.Zero ? delay : TimeSpan.Zero, Timeout.InfiniteTimeSpan);
        }
    }

    private void Lose()
    {
        if (!StopRenewing())
            return;
        Key.LogLoss(Key.Name);
        // The application's callbacks run on another thread, outside the lock.
        _ = _lost.CancelAsync();
    }
}
