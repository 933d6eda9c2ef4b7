using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

// Builds each Ready and takes the shell's reports on it. At most one write is in flight; everything that comes meanwhile is in the next one.
public sealed partial class RaftNode
{
    /// <summary>Messages not yet given to the shell, some of them waiting for a write.</summary>
    private readonly List<Message> _outbox = [];

    private ulong _readyNumber;

    /// <summary>The Ready whose write is in flight.</summary>
    private Ready? _writing;

    private ulong _durableTerm;
    private ulong _durableVote;
    private ulong _durableCommit;
    private SoftState _reported;

    /// <summary>The sizes of the entries that are handed out and not applied yet, by last index.</summary>
    private readonly Queue<(ulong LastIndex, long Bytes)> _applying = new();

    private long _applyingBytes;

    /// <summary>The journal read under way for entries to apply, and its answer.</summary>
    private LogRead? _applyRead;
    private IReadOnlyList<Entry> _readToApply = [];

    /// <summary>True if <see cref="TakeReady"/> has something for the shell to do.</summary>
    public bool HasReady =>
        (_writing is null && NeedsWrite)
        || HasSendableMessage
        || _readStates.Count > 0 || _droppedReads.Count > 0 || _logReads.Count > 0 || _snapshotRequests.Count > 0
        || _reported != SoftState
        || CanHandOut
        || (IsLeader && ((_newReads.Count > 0 && HasCommittedInTerm) || HasAppendToSend));

    private bool HasSendableMessage
    {
        get
        {
            foreach (var message in _outbox)
            {
                if (!DependsOnWrite(message))
                    return true;
            }
            return false;
        }
    }

    private bool NeedsWrite => PublicCommit < CommittedIndex || Term != _durableTerm || _vote != _durableVote || _log.HasUnwritten;

    /// <summary>
    /// The commit index that this peer may tell to others and apply. It stops before a configuration change whose commit is not durable here yet.
    /// Otherwise a removed voter could be destroyed while the remaining peers, having forgotten the commit in a crash, still need its vote.
    /// </summary>
    private ulong PublicCommit =>
        _log.FirstConfChange(_durableCommit, CommittedIndex) is var change and not 0 ? change - 1 : CommittedIndex;

    /// <summary>Last index that may be applied now.</summary>
    private ulong Applicable => Math.Min(PublicCommit, DurableIndex);

    /// <summary>Returns everything that has accumulated. May be called while a write is in flight; the Ready then asks for no other write.</summary>
    public Ready TakeReady(TimeSpan now)
    {
        if (IsLeader)
        {
            StartReadRound(now);
            SendAppends(now);
        }
        var committed = HandOut();
        var write = _writing is null && NeedsWrite;
        var entries = write ? _log.BeginWrite() : [];
        // If there is no write to wait for, the messages that still wait are about a log or a vote that no longer exists.
        if (_writing is null && !write)
            _outbox.RemoveAll(DependsOnWrite);
        var ready = new Ready
        {
            Number = ++_readyNumber,
            Messages = TakeMessages(m => !DependsOnWrite(m)),
            HardState = write ? new HardState { Term = Term, Vote = _vote, Commit = Math.Min(CommittedIndex, _log.WritingIndex) } : null,
            Entries = entries,
            Snapshot = write ? _log.PendingSnapshot : null,
            MessagesAfterPersist = write ? TakeMessages(IsCoveredByWrite) : [],
            CommittedEntries = committed,
            ReadStates = Take(_readStates),
            DroppedReads = Take(_droppedReads),
            LogReads = Take(_logReads),
            SnapshotRequests = Take(_snapshotRequests),
            SoftState = _reported == SoftState ? null : SoftState,
        };
        _reported = SoftState;
        if (write)
            _writing = ready;
        return ready;
    }

    /// <summary>
    /// Notes that everything that <paramref name="ready"/> asked to persist is durable. If that includes a snapshot, it is installed and counts as
    /// applied.
    /// </summary>
    public void Advance(Ready ready)
    {
        Invariant.Check(
            ReferenceEquals(ready, _writing),
            $"Ready {ready.Number} was reported as written, but the write in flight is that of Ready {_writing?.Number} ({_config.Name})");
        _writing = null;
        (_durableTerm, _durableVote, _durableCommit) = (ready.HardState!.Term, ready.HardState.Vote, ready.HardState.Commit);
        _log.EndWrite(ready.Snapshot is not null);
        if (ready.Snapshot is not null)
            ForgetApplying(AppliedIndex);
        if (IsLeader)
            TryCommit();
        Evict();
    }

    /// <summary>Notes that the state machine has applied every entry up to <paramref name="index"/>.</summary>
    public void AdvanceApplied(ulong index)
    {
        _log.ApplyTo(index);
        ForgetApplying(index);
        ForgetProposalsUpTo(index);
        LeaveJointIfDue();
        Evict();
    }

    // ---- messages

    private void Send(Message message)
    {
        message.From = Id;
        // Pre-votes carry the term they ask about.
        if (message.Term == 0)
            message.Term = Term;
        _outbox.Add(message);
    }

    /// <summary>
    /// Returns whether <paramref name="message"/> says something that a crash could make untrue: a term, a vote or a log position that is not
    /// durable.
    /// </summary>
    private bool DependsOnWrite(Message message)
    {
        if (LeavesTermAlone(message))
            return false;
        if (message.Term > _durableTerm)
            return true;
        return message.MsgType switch
        {
            MessageType.MsgRequestVote => _durableVote != Id,
            MessageType.MsgRequestVoteResponse => !message.Reject && _durableVote != message.To,
            MessageType.MsgAppendResponse => !message.Reject && message.Index > DurableIndex,
            _ => false,
        };
    }

    /// <summary>
    /// Returns whether <paramref name="message"/> may leave after the write that begins now. A snapshot is written alone: entries that came after it
    /// wait for the next write, and so do their acknowledgements.
    /// </summary>
    private bool IsCoveredByWrite(Message message) =>
        message.MsgType != MessageType.MsgAppendResponse || message.Reject || message.Index <= _log.WritingIndex;

    private IReadOnlyList<Message> TakeMessages(Predicate<Message> which)
    {
        if (_outbox.Count == 0)
            return [];
        var taken = _outbox.FindAll(which);
        if (taken.Count == _outbox.Count)
            _outbox.Clear();
        else if (taken.Count > 0)
            _outbox.RemoveAll(which);
        return taken;
    }

    private static IReadOnlyList<T> Take<T>(List<T> list)
    {
        if (list.Count == 0)
            return [];
        T[] taken = [.. list];
        list.Clear();
        return taken;
    }

    // ---- committed entries

    private bool CanHandOut =>
        _log.HandedOut < Applicable
        && (_applying.Count == 0 || _applyingBytes < _config.MaxApplyingBytes)
        && (_log.HandedOut + 1 >= _log.FirstCachedIndex || _applyRead is null || _readToApply.Count > 0);

    private IReadOnlyList<Entry> HandOut()
    {
        if (!CanHandOut)
            return [];
        var first = _log.HandedOut + 1;
        var budget = _config.MaxApplyingBytes - _applyingBytes;
        if (_readToApply.Count == 0 && first < _log.FirstCachedIndex)
        {
            _applyRead = new LogRead(Id, first, Math.Min(Applicable, _log.FirstCachedIndex - 1), budget);
            _logReads.Add(_applyRead.Value);
            return [];
        }
        var entries = _readToApply.Count > 0 ? _readToApply : _log.Slice(first, Applicable, budget);
        _readToApply = [];
        _log.HandOutTo(entries[^1].Index);
        var bytes = entries.Sum(EntryCache.SizeOf);
        _applying.Enqueue((entries[^1].Index, bytes));
        _applyingBytes += bytes;
        return entries;
    }

    private void ProvideEntriesToApply(LogRead read, IReadOnlyList<Entry> entries)
    {
        if (_applyRead != read)
            return;
        _applyRead = null;
        // A snapshot has overtaken the read.
        if (read.FirstIndex != _log.HandedOut + 1)
            return;
        for (var i = 0; i < entries.Count; i++)
        {
            Invariant.Check(
                entries[i].Index == read.FirstIndex + (ulong)i && entries[i].Index <= Applicable
                    && _log.Matches(entries[i].Index, entries[i].Term),
                $"the journal returned entry {entries[i].Index} of term {entries[i].Term}, but the log has entry "
                    + $"{read.FirstIndex + (ulong)i} of term {_log.TermAt(read.FirstIndex + (ulong)i)} there ({_config.Name})");
        }
        _readToApply = entries;
    }

    private void DropReadToApply()
    {
        _applyRead = null;
        _readToApply = [];
    }

    private void ForgetApplying(ulong index)
    {
        while (_applying.TryPeek(out var oldest) && oldest.LastIndex <= index)
            _applyingBytes -= _applying.Dequeue().Bytes;
    }

    private void Evict() => _log.Evict(LastIndexOfAllFollowers(), _config.MaxCachedLogBytes, _config.MaxCachedLogBytes + _config.MaxPendingBytes);

    /// <summary>Returns the last index that all followers of this peer are known to have. Only a leader has followers.</summary>
    private ulong LastIndexOfAllFollowers()
    {
        var index = LastIndex;
        for (var i = 0; i < _progress.Count; i++)
        {
            if (_progress.GetValueAtIndex(i) is var peer && peer.Id != Id)
                index = Math.Min(index, peer.Match);
        }
        return index;
    }
}
