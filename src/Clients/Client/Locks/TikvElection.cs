namespace TiKvActors.Client.Locks;

/// <summary>The leader of an election.</summary>
/// <param name="Owner">Its <see cref="TikvLockOptions.Owner"/>.</param>
/// <param name="FencingToken">The <see cref="TikvLockHandle.FencingToken"/> of its term.</param>
public sealed record TikvLeader(string Owner, long FencingToken);

/// <summary>Elects one of several processes: the leader is the holder of a lock. Thread-safe.</summary>
public sealed class TikvElection
{
    private readonly DistributedLockStore _key;

    internal TikvElection(DistributedLockStore key) => _key = key;

    /// <summary>
    /// Waits until this process leads, and calls <paramref name="lead"/>. If the leadership is lost, campaigns again.
    /// Resigns and ends if the function returns while it leads, or fails for another reason than the loss. Such an
    /// exception reaches the caller.
    /// </summary>
    /// <param name="lead">
    /// The leader's work. Its token is cancelled when the leadership is lost, or when the caller cancels.
    /// </param>
    /// <exception cref="OperationCanceledException">The caller has cancelled.</exception>
    public async Task RunAsync(
        Func<TikvLockHandle, CancellationToken, Task> lead,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(lead);
        var leadership = new TikvLock(_key, LockMode.Exclusive, 1);
        while (true)
        {
            var term = await leadership.AcquireAsync(null, cancellationToken).ConfigureAwait(false);
            await using var resignation = term.ConfigureAwait(false);
            using var end = CancellationTokenSource.CreateLinkedTokenSource(term.HandleLostToken, cancellationToken);
            try
            {
                await lead(term, end.Token).ConfigureAwait(false);
                if (term.IsHeld)
                    return;
            }
            catch (Exception e)
                when (!term.IsHeld
                    && e
                        is OperationCanceledException
                            or LockLostException
                            or UndeterminedException
                            or TikvException { IsTransient: true }
                )
            {
                cancellationToken.ThrowIfCancellationRequested();
            }
        }
    }

    /// <summary>Returns the leader; null if none. A leader that has died is reported until its lease expires.</summary>
    /// <exception cref="TikvException">The cluster is unavailable.</exception>
    public async Task<TikvLeader?> GetLeaderAsync(CancellationToken cancellationToken = default) =>
        await _key.FindHolderAsync(cancellationToken).ConfigureAwait(false) is { } holder
            ? new(holder.Owner, holder.Token)
            : null;
}
