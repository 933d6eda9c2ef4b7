using TiKvActors.Storage;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Simulates the group commit of a store's journal. All waiting writes form one batch, which becomes durable as a whole
/// or not at all. Journal and snapshot store are two actors, so messages to one may overtake messages to the other.
/// </summary>
internal sealed class SimJournal
{
    private readonly SimStore _store;
    private readonly JournalDisk _disk;
    private readonly int _incarnation;
    private readonly Mailbox _journal;
    private readonly Mailbox _snapshots;
    private readonly List<(Action<JournalDisk> Write, Action Done)> _waiting = [];
    private List<(Action<JournalDisk> Write, Action Done)> _writing = [];

    /// <summary>Reads that wait until all earlier writes are done.</summary>
    private readonly Queue<(long After, Action Read)> _reads = new();
    private long _submitted;
    private long _settled;

    public SimJournal(SimStore store, JournalDisk disk)
    {
        _store = store;
        _disk = disk;
        _incarnation = store.Incarnation;
        _journal = store.NewMailbox();
        _snapshots = store.NewMailbox();
    }

    /// <summary>When the current write began; null if none.</summary>
    public TimeSpan? WritingSince { get; private set; }

    /// <param name="write">
    /// Changes the content of the disk. It is called when the batch of this write becomes durable.
    /// </param>
    /// <param name="done">Called after the batch has become durable.</param>
    public void Write(Action<JournalDisk> write, Action done) => _journal.Post(() => Submit(write, done));

    public void WriteSnapshot(Action<JournalDisk> write, Action done) => _snapshots.Post(() => Submit(write, done));

    /// <summary>Writes without the actors' mailboxes, so it may overtake the messages that wait there.</summary>
    public void Purge(Action<JournalDisk> write, Action done) => Submit(write, done);

    public void Delete(Action<JournalDisk> write, Action done) =>
        _journal.Post(() =>
        {
            _store.FailPoints.Hit(FailPoints.JournalDeletion);
            Submit(write, done);
        });

    /// <summary>
    /// Reads the disk for a recovery: first through the snapshot store, then through the journal. Each waits until all
    /// writes that were submitted before are durable.
    /// </summary>
    public void Read(Action<JournalDisk> read) =>
        _snapshots.Post(() => Enqueue(() => _journal.Post(() => Enqueue(() => read(_disk)))));

    private void Enqueue(Action read)
    {
        _reads.Enqueue((_submitted, read));
        Settle();
    }

    /// <summary>
    /// Ends the journal with its process. The batch that is being written either survives or is lost.
    /// </summary>
    public void Crash()
    {
        if (_writing.Count == 0)
            return;
        var survives = _store.World.Chance(0.5);
        _store.World.Coverage.Count(
            survives ? "disk: unacknowledged journal batch survived" : "disk: journal batch in flight lost"
        );
        if (!survives)
            return;
        foreach (var (write, _) in _writing)
            write(_disk);
    }

    private void Submit(Action<JournalDisk> write, Action done)
    {
        _submitted++;
        _waiting.Add((write, done));
        if (_writing.Count == 0)
            Begin();
    }

    private void Begin()
    {
        if (_waiting.Count == 0)
            return;
        _writing = [.. _waiting];
        _waiting.Clear();
        WritingSince = _store.World.Now;
        _store.Outside(_store.DiskLatency, Commit);
        if (_writing.Count > 1)
            _store.World.Coverage.Count("journal: batches of several writes");
    }

    private void Commit()
    {
        if (_store.Incarnation != _incarnation)
            return;
        _store.Perform(() => _store.FailPoints.Hit(FailPoints.JournalCommit));
        if (_store.Incarnation != _incarnation)
            return;
        var written = _writing;
        _writing = [];
        WritingSince = null;
        foreach (var (write, _) in written)
            write(_disk);
        _settled += written.Count;
        foreach (var (_, done) in written)
            done();
        Settle();
        Begin();
    }

    private void Settle()
    {
        while (_reads.TryPeek(out var next) && next.After <= _settled)
            _reads.Dequeue().Read();
    }
}
