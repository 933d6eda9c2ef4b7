using TiKvActors.Protocol;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// Chooses the timestamps of async commits and one-phase commits, above every timestamp at which the region was read
/// (max_ts). A later read at a higher timestamp waits until these commits are applied. All of this happens on the
/// peer's thread, so that no read can slip in between. Reads that earlier leaders served are covered by a timestamp
/// that PD issues after this peer has started to lead. Until the peer has it, such transactions wait
/// (<see cref="TsoWaitQueue"/>). They fall back to two-phase commit after a read far ahead of PD's clock, which comes
/// from a client with a wrong clock: the next leader's timestamp from PD might be below the commits that follow such a
/// read. Compare TiKV's components/concurrency_manager.
/// </summary>
internal sealed class CommitTsCalculator(PeerConfig config, WriteTimestampCache proposed)
{
    private readonly Dictionary<LatchedRequest, ulong> _asyncCommits = new(ReferenceEqualityComparer.Instance);
    private ulong _highestReadTs;
    private ulong _termOfKnownReads;
    private RecentWriteFilter? _knownWrites;

    /// <summary>No write record that this leader has not proposed itself has a higher timestamp.</summary>
    private ulong _highestUnknownTs;

    /// <summary>The last timestamp that PD has issued for this term, and when this peer received it.</summary>
    private (ulong Timestamp, TimeSpan At) _issued;

    /// <returns>
    /// The highest timestamp at which the region was ever read; null if a new timestamp from PD is needed to know it.
    /// </returns>
    public ulong? HighestReadTs(ulong term, TimeSpan now) =>
        _termOfKnownReads == term && _highestReadTs <= ReadTsLimit(_issued.Timestamp, now - _issued.At)
            ? _highestReadTs
            : null;

    /// <returns>What the leader knows of write records; null until PD has issued a timestamp for the term.</returns>
    public RecentWriteFilter? KnownWritesIn(ulong term) => _termOfKnownReads == term ? _knownWrites : null;

    /// <param name="term">
    /// The current term, in which this peer already led when it asked PD for <paramref name="timestamp"/>.
    /// </param>
    public void Issued(ulong term, ulong timestamp, TimeSpan now)
    {
        if (_termOfKnownReads != term)
            NoteUnknownWrites(ReadTsLimit(timestamp, TimeSpan.Zero) + 1);
        _termOfKnownReads = term;
        _issued = (timestamp, now);
        _highestReadTs = Math.Max(_highestReadTs, timestamp);
    }

    /// <summary>Records that any key may have a write record up to this timestamp, as after an ingestion.</summary>
    public void NoteUnknownWrites(ulong timestamp)
    {
        _highestUnknownTs = Math.Max(_highestUnknownTs, timestamp);
        _knownWrites = new RecentWriteFilter(proposed, _highestUnknownTs);
    }

    /// <returns>
    /// The highest read timestamp above which this peer still chooses commit timestamps, when <paramref name="passed"/>
    /// has gone by since PD issued <paramref name="timestamp"/>.
    /// </returns>
    private ulong ReadTsLimit(ulong timestamp, TimeSpan passed) =>
        timestamp + (ulong)TimestampLayout.Compose((long)(passed + config.MaxReadAhead).TotalMilliseconds, 0);

    /// <param name="timestamp">The timestamp of a read. 2^64-1 represents the latest version and is ignored.</param>
    public void NoteRead(ulong timestamp)
    {
        if (timestamp != ulong.MaxValue)
            _highestReadTs = Math.Max(_highestReadTs, timestamp);
    }

    /// <summary>
    /// Discards what is known of earlier reads and writes, because the region now has keys that other leaders have
    /// served.
    /// </summary>
    public void Forget()
    {
        _termOfKnownReads = 0;
        _knownWrites = null;
    }

    /// <summary>Records a commit that is proposed and not certain yet.</summary>
    /// <param name="commitTs">Its timestamp, or a lower bound of it.</param>
    public void Add(LatchedRequest commit, ulong commitTs) => _asyncCommits.Add(commit, commitTs);

    public void Remove(LatchedRequest commit) => _asyncCommits.Remove(commit);

    /// <summary>Returns the commits in progress that a read has to see.</summary>
    public IEnumerable<LatchedRequest> VisibleTo(ReadRequest read) =>
        _asyncCommits.Count == 0 ? [] : AtOrBelow(read.FenceTs).Where(c => read.MayReadAny(new SortedKeys(c.Keys)));

    /// <summary>Returns the commits in progress that belong to the snapshot of a timestamp.</summary>
    public IEnumerable<LatchedRequest> AtOrBelow(ulong timestamp) =>
        _asyncCommits.Count == 0 || timestamp is 0 or ulong.MaxValue
            ? []
            : _asyncCommits.Where(c => c.Value <= timestamp).Select(c => c.Key);

    /// <summary>
    /// Makes this leader choose only commit timestamps above <paramref name="timestamp"/> from now on. Commit
    /// timestamps from PD are above it anyway, for transactions whose locks are not applied yet.
    /// </summary>
    /// <returns>The timestamp at or below which none of the commits in progress commits.</returns>
    public ulong Resolve(ulong timestamp)
    {
        NoteRead(timestamp);
        return _asyncCommits.Count == 0 ? timestamp : Math.Min(timestamp, _asyncCommits.Values.Min() - 1);
    }
}
