using System.Collections.Immutable;

namespace TiKvActors.Storage;

/// <summary>
/// Named places in the code at which a test can make a store fail, stop or wait. When no test has set an action,
/// <see cref="Hit"/> costs one read. Each store has its own instance, so that stores in one process don't disturb each
/// other.
/// </summary>
internal sealed class FailPoints
{
    /// <summary>Before a batch of the journal is written; on the journal's writer thread.</summary>
    public const string JournalCommit = "journal-commit";

    /// <summary>
    /// Before a deletion of events is submitted to the group commit, when its range is already computed; on the
    /// caller's thread.
    /// </summary>
    public const string JournalDeletion = "journal-deletion";

    /// <summary>Before a batch is written to the data engine; on the caller's thread.</summary>
    public const string DataWrite = "data-write";

    /// <summary>
    /// After a batch was written to the data engine and is visible to readers, before the write call returns; on the
    /// caller's thread.
    /// </summary>
    public const string DataWritten = "data-written";

    /// <summary>Before the data engine's log is synced; on the caller's thread.</summary>
    public const string DataSync = "data-sync";

    /// <summary>
    /// Before the rows of a snapshot are requested, when files staged earlier for the region are already deleted.
    /// </summary>
    public const string StagingBegun = "staging-begun";

    /// <summary>After a chunk of a snapshot is staged.</summary>
    public const string ChunkStaged = "chunk-staged";

    /// <summary>After all rows of a snapshot are staged and durable.</summary>
    public const string SnapshotStaged = "snapshot-staged";

    /// <summary>Snapshot installation: the Applying record is written, but not yet synced.</summary>
    public const string SnapshotRecordWritten = "snapshot-record-written";

    /// <summary>Snapshot installation: the Applying record is durable, and the peer's old rows are deleted.</summary>
    public const string SnapshotRecorded = "snapshot-recorded";

    /// <summary>Snapshot installation: the new range is empty.</summary>
    public const string SnapshotCleared = "snapshot-cleared";

    /// <summary>Snapshot installation: the rows of one column family are ingested.</summary>
    public const string FamilyIngested = "family-ingested";

    /// <summary>Snapshot installation: all new rows are ingested; the state is still Applying.</summary>
    public const string SnapshotIngested = "snapshot-ingested";

    /// <summary>Snapshot installation: the state Normal is written, but not yet synced.</summary>
    public const string SnapshotNormalWritten = "snapshot-normal-written";

    /// <summary>Snapshot installation: the state Normal is durable; the staged files still exist.</summary>
    public const string SnapshotNormal = "snapshot-normal";

    private volatile Action<string>? _any;

    // Not a concurrent dictionary, which takes all its locks to find out that it is empty.
    private ImmutableDictionary<string, Action> _actions = [];

    /// <param name="action">
    /// Runs at every <see cref="Hit"/> of the name; <see cref="Hit"/> lets its exceptions through.
    /// </param>
    public void Set(string name, Action action) =>
        ImmutableInterlocked.AddOrUpdate(ref _actions, name, action, (_, _) => action);

    /// <param name="action">
    /// Runs at every <see cref="Hit"/> of any name, before the action that is set for that name.
    /// </param>
    public void SetAny(Action<string> action) => _any = action;

    public void Clear(string name) => ImmutableInterlocked.TryRemove(ref _actions, name, out _);

    public void Hit(string name)
    {
        _any?.Invoke(name);
        if (Volatile.Read(ref _actions) is { IsEmpty: false } actions && actions.TryGetValue(name, out var action))
            action();
    }
}
