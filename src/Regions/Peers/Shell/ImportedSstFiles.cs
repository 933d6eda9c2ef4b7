using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Storage;
using TiKvActors.Storage.Sst;
using State = TiKvActors.Protocol.RaftServerpb.StagingMessage.Types.State;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Pulls, keeps and deletes the imported files of one replica (docs/internals/sst-files.md). Invariant: an entry
/// enters the replica's log only when its files are durable here, and they stay until it is durably applied.
/// </summary>
internal sealed class ImportedSstFiles(
    PeerContext context,
    Peer peer,
    Replica replica,
    RaftNode raft,
    IncomingSnapshot snapshot,
    PeerMerge merge,
    IPeerWorkers workers,
    IPeerTransport transport
)
{
    private sealed record Deleted;

    private sealed record Checked(StagingId Folder, ulong FollowerId, DamagedFileException? Damage);

    /// <summary>The number of election timeouts for which files wait for their entry.</summary>
    private const int MaxElectionTimeouts = 20;

    private const long SlowBytesPerTimeout = 256 << 10;

    /// <summary>The complete directories that an entry refers to, with its index.</summary>
    private readonly Dictionary<StagingId, ulong> _logged = [];

    /// <summary>The other complete directories, with the time at which they are abandoned.</summary>
    private readonly Dictionary<StagingId, TimeSpan> _waiting = [];

    /// <summary>
    /// The number of deletions in progress. No pull begins meanwhile, as it might use the same directory.
    /// </summary>
    private int _deletions;

    private bool _isChecking;
    private RaftMessage? _pull;

    /// <summary>The last append whose files were missing. To Raft, it is only a message that comes late.</summary>
    private RaftMessage? _held;

    public bool NeedsTicks => _waiting.Count > 0;

    /// <param name="found">The region's directories on the disk, complete or not.</param>
    public void Start(IReadOnlyList<Entry> log, IEnumerable<StagingId> found)
    {
        foreach (var entry in log)
        {
            if (RaftCommandCodec.FilesOf(entry) is { } files)
                NoteEntry(files, entry.Index);
        }

        Delete([.. found.Where(folder => !_logged.ContainsKey(folder))]);
    }

    /// <summary>Records that files are complete on this store.</summary>
    public void Add(ImportedFiles files)
    {
        var timeouts = MaxElectionTimeouts + TimeoutsToPull(files);
        _waiting[IdOf(files)] = context.Now + (timeouts * context.Config.Raft.ElectionTimeout);
    }

    /// <summary>Returns the number of election timeouts that a slow link needs for these files.</summary>
    public static long TimeoutsToPull(ImportedFiles files) => files.FileBytes / SlowBytesPerTimeout;

    public bool Has(ImportedFiles files) => _logged.ContainsKey(IdOf(files)) || _waiting.ContainsKey(IdOf(files));

    /// <summary>Records that an entry for these files may be in the log.</summary>
    public void NoteEntry(ImportedFiles files, ulong index)
    {
        _waiting.Remove(IdOf(files));
        _logged[IdOf(files)] = index;
    }

    /// <summary>
    /// Passes a message to the peer, unless it would append an entry whose files have to be pulled first.
    /// </summary>
    public void Step(RaftMessage message)
    {
        var entries = Appends(message) ? message.Message.Entries : null;
        for (var i = 0; i < entries?.Count; i++)
        {
            if (RaftCommandCodec.FilesOf(entries[i]) is not { } files)
                continue;
            if (!Has(files))
            {
                _held = message;
                Pull(message.FromPeer, files, message.MayUseReserve);
                return;
            }

            NoteEntry(files, entries[i].Index);
        }

        peer.Step(message, context.Now);
    }

    /// <summary>Handles a message between the leader and a follower about files.</summary>
    public void Step(MetaPeer from, StagingMessage message)
    {
        var files = message.Files;
        switch (message.State)
        {
            case State.Wanted when Has(files):
                Send(from, files, State.Staged);
                break;
            case State.Wanted when files.Term == raft.Term && replica.IsInitialized:
                Pull(from, files, mayUseReserve: false);
                break;
            case State.Failed when _logged.ContainsKey(IdOf(files)) && !_isChecking:
                Check(IdOf(files), from.Id);
                break;
        }
    }

    public void Send(MetaPeer to, ImportedFiles files, State state) =>
        transport.Send([NewMessage(replica.Self, to, files, state)]);

    /// <returns>False if the message is not the result of a job for imported files.</returns>
    public bool Receive(object message)
    {
        switch (message)
        {
            case PeerMessage.SnapshotStaged { Announcement.Staging.Files: { } files }:
                Add(files);
                return true;
            case PeerMessage.SnapshotPullFailed { Announcement: { Staging: not null } ended }:
                // This follows a success, too, as soon as the store can begin another pull.
                if (ReferenceEquals(ended, _pull))
                    EndPull(ended);
                return true;
            case Checked result:
                OnChecked(result);
                return true;
            case Deleted:
                _deletions--;
                return true;
            default:
                return false;
        }
    }

    /// <summary>Deletes the files whose entry was compacted or overwritten, or has never come.</summary>
    public void DeleteUnused()
    {
        if (_logged.Count + _waiting.Count == 0)
            return;
        var gone = _logged.Where(entry =>
            entry.Value <= replica.AppliedIndex
            && (entry.Value <= raft.TruncatedIndex || raft.TermAt(entry.Value) != entry.Key.Term)
        );
        var expired = _waiting.Where(files => files.Value <= context.Now);
        Delete([.. gone.Select(entry => entry.Key), .. expired.Select(files => files.Key)]);
    }

    /// <summary>Deletes the files that wait for an entry, because the leader has suspended this follower.</summary>
    public void AbandonWaiting() => Delete([.. _waiting.Keys]);

    /// <summary>Returns whether Raft may add the message's entries to the log.</summary>
    private bool Appends(RaftMessage envelope) =>
        envelope is { FromPeer: not null, Message: { MsgType: MessageType.MsgAppend } append }
        && envelope.ToPeer?.Id == replica.Self.Id
        && append.Term >= raft.Term
        && append.Index >= raft.CommittedIndex
        && raft.TermAt(append.Index) == append.LogTerm;

    private void Pull(MetaPeer from, ImportedFiles files, bool mayUseReserve)
    {
        // The leader repeats its message.
        if (_pull is not null || _deletions > 0 || snapshot.IsPulling)
            return;
        if (!context.Resources.Space().Fits(files.FileBytes, mayUseReserve))
        {
            Send(from, files, State.NoSpace);
            return;
        }

        _pull = NewMessage(from, replica.Self, files, State.Wanted);
        _pull.MayUseReserve = mayUseReserve;
        // A client waits for an import, and limits its rate.
        _pull.SnapshotIsUrgent = true;
        transport.TellStore(new StoreMessage.PullSnapshot(_pull));
    }

    private void EndPull(RaftMessage pull)
    {
        var isStaged = Has(pull.Staging.Files);
        var held = _held;
        _pull = null;
        _held = null;
        Send(pull.FromPeer, pull.Staging.Files, isStaged ? State.Staged : State.Failed);
        if (isStaged && held is not null && replica.State == PeerState.Normal)
            Step(held);
    }

    /// <summary>Determines whether a follower's pull has failed because the files here are damaged.</summary>
    private void Check(StagingId folder, ulong followerId)
    {
        _isChecking = true;
        var staging = context.Engine.Staging;
        workers.RunSlow("checking imported files", () =>
        {
            try
            {
                staging.Check(folder);
                return new Checked(folder, followerId, null);
            }
            catch (DamagedFileException damage)
            {
                return new Checked(folder, followerId, damage);
            }
        });
    }

    private void OnChecked(Checked result)
    {
        _isChecking = false;
        if (result.Damage is null || !_logged.TryGetValue(result.Folder, out var index))
            return;
        // No snapshot may skip a merge.
        if (index <= replica.AppliedIndex && !merge.MustKeepLog)
            raft.SkipBySnapshot(result.FollowerId, index);
        else
            transport.TellStore(context.DamageOf(result.Damage)!);
    }

    private void Delete(List<StagingId> folders)
    {
        if (folders.Count == 0)
            return;
        foreach (var folder in folders)
        {
            _logged.Remove(folder);
            _waiting.Remove(folder);
        }

        _deletions++;
        var engine = context.Engine;
        workers.RunSlow("deleting imported files", () =>
        {
            // Their entries must not be applied again.
            engine.Sync();
            folders.ForEach(engine.Staging.Delete);
            return new Deleted();
        });
    }

    private RaftMessage NewMessage(MetaPeer from, MetaPeer to, ImportedFiles files, State state) =>
        new()
        {
            RegionId = context.RegionId,
            FromPeer = from,
            ToPeer = to,
            RegionEpoch = replica.Region.RegionEpoch,
            Staging = new StagingMessage { Files = files, State = state },
        };

    private StagingId IdOf(ImportedFiles files) => StagingId.OfImport(context.RegionId, files);
}
