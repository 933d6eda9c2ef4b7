using TiKvActors.Client.Transport;

namespace TiKvActors.Client.Tests;

/// <summary>Runs callers and senders immediately, so that a call in virtual time stays on one thread.</summary>
internal sealed class InlineCallerQueue : IContinuationQueue
{
    public void AddCaller(Action resume) => resume();

    public void AddSender(Action send) => send();
}
