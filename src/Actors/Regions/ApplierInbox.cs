using System.Collections.Concurrent;
using Akka.Actor;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Queues the messages for one <see cref="Applier"/>. Waking the applier's thread costs more than applying an entry. So
/// entries that nothing waits for stay here until the applier's timer fires, any other message comes, or they reach
/// <see cref="MaxWaitingBytes"/>. All messages keep their order. Thread-safe.
/// </summary>
internal sealed class ApplierInbox : ICanTell
{
    private const int MaxWaitingBytes = 32 << 10;

    private readonly ConcurrentQueue<Envelope> _messages = new();
    private readonly IActorRef _applier;
    private long _bytes;
    private bool _isAnnounced;
    private bool _hasTimer;

    /// <param name="start">
    /// Starts the applier. It gets this inbox as a message whenever it has to call <see cref="TakeAll"/>.
    /// </param>
    public ApplierInbox(Func<ApplierInbox, IActorRef> start) => _applier = start(this);

    public void Tell(object message, IActorRef sender)
    {
        _messages.Enqueue(new Envelope(message, sender));
        if (!MayWait(message) && !Interlocked.Exchange(ref _isAnnounced, true))
            _applier.Tell(this);
    }

    /// <summary>
    /// Records whether a timer will wake the applier. After false, the applier must call <see cref="TakeAll"/>.
    /// </summary>
    public void NoteTimer(bool isRunning) => Interlocked.Exchange(ref _hasTimer, isRunning);

    /// <summary>Removes the messages that have come before the call. Only the applier may call it.</summary>
    public IEnumerable<Envelope> TakeAll()
    {
        Interlocked.Exchange(ref _bytes, 0);
        Interlocked.Exchange(ref _isAnnounced, false);
        for (var left = _messages.Count; left > 0 && _messages.TryDequeue(out var envelope); left--)
            yield return envelope;
    }

    private bool MayWait(object message)
    {
        if (message is not Applier.Apply { IsAwaited: false, Entries: var entries })
            return false;
        var bytes = 0L;
        for (var i = 0; i < entries.Count; i++)
            bytes += entries[i].Data.Length;
        return Interlocked.Add(ref _bytes, bytes) < MaxWaitingBytes && Volatile.Read(ref _hasTimer);
    }
}
