using System.Diagnostics;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Regions.Monitoring;

/// <summary>
/// Times what one replica does for all its requests together: writing to the journal, and applying entries. It also
/// carries traces from the leader to the followers, in the messages that have a traced request's entry. Not
/// thread-safe.
/// </summary>
internal sealed class ReplicaLatencyMonitor(RequestMonitor monitor, ulong regionId)
{
    /// <summary>
    /// The maximum number of traced writes that a replica follows at a time. Further ones get no spans of followers.
    /// </summary>
    private const int MaxTraced = 256;

    private readonly record struct ReceivedEntry(ulong Index, ActivityContext Parent, long ReceivedAt);

    /// <summary>The traced writes that were submitted to this replica; null if none.</summary>
    private List<RequestTimeline>? _submitted;

    /// <summary>The traced entries that came from a leader and are not persisted yet; null if none.</summary>
    private List<ReceivedEntry>? _received;

    private (ulong LastIndex, long StartedAt) _persisting;

    /// <summary>The entries whose application is being timed. The index is 0 if none.</summary>
    private (ulong LastIndex, long StartedAt) _applying;

    public void OnSubmitted(RequestTimeline write)
    {
        ForgetAnswered();
        _submitted ??= [];
        if (_submitted.Count < MaxTraced)
            _submitted.Add(write);
    }

    /// <summary>Adds the traces of its entries to a message for another replica.</summary>
    public void OnSending(RaftMessage message)
    {
        ForgetAnswered();
        if (
            _submitted is null
            || message.Message is not { MsgType: MessageType.MsgAppend, Entries: [var first, ..] entries }
        )
            return;
        foreach (var write in _submitted)
        {
            if (write.EntryIndex < first.Index || write.EntryIndex > entries[^1].Index)
                continue;
            message.Traces ??= new TracedEntries();
            message.Traces.Entries.Add(
                new TracedEntry { Index = write.EntryIndex, TraceParent = write.Trace!.TraceParent }
            );
        }
    }

    /// <param name="lastIndex">
    /// The end of this replica's log before the message. Entries up to it are duplicates.
    /// </param>
    public void OnReceived(TracedEntries traces, ulong lastIndex)
    {
        if (!RequestTrace.IsEnabled)
            return;
        foreach (var entry in traces.Entries)
        {
            if (
                entry.Index > lastIndex
                && ActivityContext.TryParse(entry.TraceParent, traceState: null, isRemote: true, out var parent)
            )
            {
                _received ??= [];
                if (_received.Count < MaxTraced && !_received.Exists(e => e.Index == entry.Index && e.Parent == parent))
                    _received.Add(new ReceivedEntry(entry.Index, parent, monitor.Time.GetTimestamp()));
            }
        }
    }

    /// <summary>Records the start of a write to the journal. A replica has one at a time.</summary>
    public void OnPersisting(RaftAdvanced advanced) =>
        _persisting = (advanced.Entries is [.., var last] ? last.Index : 0, monitor.Time.GetTimestamp());

    public void OnPersisted()
    {
        monitor.Metrics.AddJournalWrite(monitor.Time.GetElapsedTime(_persisting.StartedAt));
        if (_received is null)
            return;
        foreach (var entry in _received.Where(IsPersisted))
        {
            var duration = monitor.Time.GetElapsedTime(entry.ReceivedAt);
            RequestTrace.RecordRemoteWork(
                "follower_persist",
                entry.Parent,
                monitor.Time.GetUtcNow() - duration,
                duration,
                monitor.Node,
                regionId
            );
        }

        if (_received.RemoveAll(IsPersisted) > 0 && _received.Count == 0)
            _received = null;
    }

    /// <summary>
    /// Records that a leader hands committed entries to its applier. They are timed unless earlier ones still are.
    /// </summary>
    public void OnApplying(ulong lastIndex)
    {
        if (_applying.LastIndex == 0)
            _applying = (lastIndex, monitor.Time.GetTimestamp());
    }

    public void OnApplied(ulong appliedIndex)
    {
        if (_applying.LastIndex == 0 || appliedIndex < _applying.LastIndex)
            return;
        monitor.Metrics.AddApplication(monitor.Time.GetElapsedTime(_applying.StartedAt));
        _applying = default;
    }

    private bool IsPersisted(ReceivedEntry entry) => entry.Index <= _persisting.LastIndex;

    private void ForgetAnswered()
    {
        if (_submitted?.RemoveAll(write => write.HasEnded) > 0 && _submitted.Count == 0)
            _submitted = null;
    }
}
