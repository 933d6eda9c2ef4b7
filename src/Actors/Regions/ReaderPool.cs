using Akka.Actor;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Shares <see cref="Reader"/> actors fairly among keyspaces. Each reader gets one message at a time, and the others
/// wait here. Thread-safe.
/// </summary>
internal sealed class ReaderPool : IDisposable
{
    /// <summary>
    /// The readers for keyspaces that find all others busy. The pool's dispatcher must have threads for them, too.
    /// </summary>
    public const int SpareReaders = 4;

    private readonly Lock _gate = new();
    private readonly FairScheduler<ReadTenant, object> _scheduler;
    private readonly IActorRef[] _readers;
    private readonly IActorRef _deadLetters;
    private bool _isDisposed;

    /// <param name="startReader">Starts the reader with an index.</param>
    public ReaderPool(int readers, Func<ReaderPool, int, IActorRef> startReader, IActorRef deadLetters)
    {
        _scheduler = new(readers, SpareReaders);
        _deadLetters = deadLetters;
        _readers = [.. Enumerable.Range(0, readers + SpareReaders).Select(index => startReader(this, index))];
    }

    public void Submit(object message, ReadTenant tenant)
    {
        IActorRef? recipient = null;
        lock (_gate)
        {
            if (_isDisposed)
                recipient = _deadLetters;
            else if (_scheduler.Add(tenant, message) is { } reader)
                recipient = _readers[reader];
        }

        recipient?.Tell(message);
    }

    /// <summary>Sends the next message to a reader that has processed its last one.</summary>
    /// <param name="unfinished">The last message, if it must be processed again.</param>
    public void Finish(int reader, object? unfinished = null)
    {
        object? next;
        lock (_gate)
            next = _isDisposed ? unfinished : _scheduler.Finish(reader, unfinished);
        if (next is not null)
            _readers[reader].Tell(next);
    }

    /// <summary>Turns waiting messages into dead letters, whose requests the gateway fails.</summary>
    public void Dispose()
    {
        lock (_gate)
        {
            _isDisposed = true;
            foreach (var message in _scheduler.RemoveWaiting())
                _deadLetters.Tell(message);
        }
    }
}
