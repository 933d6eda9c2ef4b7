namespace TiKvActors.Storage.Resources;

/// <summary>
/// Tracks how much of a <see cref="MemoryQuota"/> one user has reserved. The user is a gRPC call.
/// Disposing of the account releases whatever is still reserved, so a call that ends early doesn't use up the quota.
/// Thread-safe.
/// </summary>
internal sealed class MemoryAccount(MemoryQuota quota) : IDisposable
{
    private readonly Lock _gate = new();
    private MemoryQuota _quota = quota;
    private long _bytes;
    private bool _isDisposed;

    /// <param name="ofShare">See <see cref="MemoryQuota.TryTake"/>.</param>
    /// <returns>False if the quota has not enough free bytes, or the account is disposed.</returns>
    public bool TryTake(long bytes, double ofShare = 1)
    {
        lock (_gate)
        {
            if (_isDisposed || !_quota.TryTake(bytes, ofShare: ofShare))
                return false;
            _bytes += bytes;
            return true;
        }
    }

    /// <summary>Releases bytes that were taken. Does nothing if the account is disposed.</summary>
    public void Release(long bytes)
    {
        if (bytes == 0)
            return;
        lock (_gate)
        {
            if (_isDisposed)
                return;
            _bytes -= bytes;
            _quota.Release(bytes);
        }
    }

    /// <summary>Moves the account and its reserved bytes to another quota.</summary>
    /// <returns>False if they don't fit there.</returns>
    public bool TryMoveTo(MemoryQuota other)
    {
        lock (_gate)
        {
            if (_bytes > 0 && !other.TryTake(_bytes))
                return false;
            _quota.Release(_bytes);
            _quota = other;
            return true;
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            if (_bytes > 0)
                _quota.Release(_bytes);
            _bytes = 0;
            _isDisposed = true;
        }
    }
}
