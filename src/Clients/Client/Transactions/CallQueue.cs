using System.Diagnostics;

namespace TiKvActors.Client.Transactions;

/// <summary>Runs the concurrent calls of a transaction, or of its layer, in their order. Thread-safe.</summary>
/// <param name="isOrdered">False: calls don't wait for each other before <see cref="KeepOrder"/>.</param>
internal sealed class CallQueue(TxnContext context, bool isOrdered)
{
    private volatile bool _isOrderedNow;

    /// <summary>Makes later calls wait, because this one waits for a store before it changes the buffer.</summary>
    public void KeepOrder() => _isOrderedNow = true;

    /// <summary>Waits for earlier calls. Disposing of the result lets the next one run.</summary>
    /// <param name="wait">How much longer than the call timeout that may take.</param>
    public async ValueTask<IDisposable?> EnterAsync(CancellationToken cancellation, TimeSpan wait = default)
    {
        if (!isOrdered && !_isOrderedNow)
            return null;
        var timeout = wait + context.Options.CallTimeout;
        return await context.Calls.EnterAsync(this, timeout, cancellation).ConfigureAwait(false)
            ?? throw new DeadlineExceededException(
                $"the call has waited {timeout.TotalSeconds:0.###} s for earlier calls of its transaction, which "
                    + "lock keys and delete ranges one after the other: lock many keys with a single LockAsync"
            );
    }

    public void AssertEntered()
    {
        if (isOrdered && !context.Calls.IsHeld(this))
            throw new UnreachableException("a call has bypassed the queue of its transaction");
    }
}
