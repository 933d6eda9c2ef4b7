using Google.Protobuf;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// One step of a Percolator command in one region. It reads keys from a snapshot, and decides what to write and what to
/// respond. It is pure: it uses no clock and no random numbers. The caller latches <see cref="Keys"/> before it takes
/// the snapshot, and releases them when the writes are committed in the log. It proposes the writes in the term of the
/// snapshot, else they are refused (see "Invariants" in docs/internals/architecture.md).
/// </summary>
internal abstract class TxnCommand
{
    /// <summary>
    /// Region keys, ascending and without duplicates. Empty for a step that only searches for the keys of the next one.
    /// </summary>
    public abstract IReadOnlyList<ByteString> Keys { get; }

    /// <inheritdoc cref="LatchedRequest.ReadKeys"/>
    public virtual IReadOnlyList<ByteString> ReadKeys => [];

    /// <summary>
    /// If not 0, the command reads at this timestamp, or leaves a rollback there that no commit may overwrite. Commit
    /// timestamps that are chosen above all reads have to be above this one from then on.
    /// </summary>
    public virtual ulong ReadTs => 0;

    /// <summary>
    /// Limits the memory of a response that grows with the data; null for no limit. A command that gets no memory must
    /// respond without writes, because its response is replaced by an error.
    /// </summary>
    public RequestScope? Scope { get; set; }

    /// <summary>Depends only on the command and what it reads, so it may be called more than once.</summary>
    /// <param name="region">The region as it was when the snapshot was taken; its range bounds scans.</param>
    /// <exception cref="Storage.CorruptionException">A record cannot be read.</exception>
    public abstract TxnDecision Decide(MvccReader reader, Region region);
}

internal closed record TxnDecision
{
    /// <summary>
    /// Responds once <paramref name="Writes"/> are committed in the log, or immediately if there are none.
    /// </summary>
    /// <param name="AsyncCommitTs">
    /// If not 0, the timestamp at which the transaction commits, or from which on it can. A read at or above it that
    /// comes after the proposal has to see the writes.
    /// </param>
    internal sealed record Respond(IMessage Response, TxnWriteBatch? Writes = null, ulong AsyncCommitTs = 0)
        : TxnDecision;

    /// <summary>
    /// Continues with another step, which latches its own keys, once <paramref name="Writes"/> are committed in the
    /// log. The request's epoch has to be checked again then: if the region was split, the command would miss the keys
    /// that it lost.
    /// </summary>
    internal sealed record Next(TxnCommand Command, TxnWriteBatch? Writes = null) : TxnDecision;

    /// <summary>
    /// Closes the region to all requests but those of a flashback, or opens it again. Then continues, or answers.
    /// </summary>
    /// <param name="StartTs">The start timestamp of the flashback; 0 opens the region.</param>
    /// <param name="Then">What follows. It must not write anything.</param>
    internal sealed record SetFlashback(ulong StartTs, TxnDecision Then) : TxnDecision;

    /// <summary>Ends an import in the region, and then answers. See <see cref="LatchedDecision.Unfence"/>.</summary>
    internal sealed record Unfence(Protocol.Fence Fence) : TxnDecision;

    /// <summary>
    /// Chooses the timestamp of an async commit or a one-phase commit. It has to be above the timestamp of every read
    /// so far, so it is chosen when no other read can come between the choice and the proposal.
    /// </summary>
    /// <param name="ChooseCommitTs">
    /// Takes the highest timestamp at which the region was read, or null if that isn't known: then the transaction
    /// falls back to two phases.
    /// </param>
    internal sealed record CommitAboveReads(Func<ulong?, Respond> ChooseCommitTs) : TxnDecision;

    /// <summary>Waits until another transaction has released its lock on the key, then decides again.</summary>
    /// <param name="Key">Region key.</param>
    /// <param name="StartTs">The start timestamp of the transaction that waits.</param>
    /// <param name="Refusal">The response if the request does not wait, or has waited too long.</param>
    /// <param name="Timeout">
    /// How long the caller is willing to wait; null for the longest time that the server allows.
    /// </param>
    /// <param name="Then">The command that decides after the wait.</param>
    internal sealed record WaitForLock(
        ByteString Key,
        ulong StartTs,
        LockRecord Lock,
        IMessage Refusal,
        TimeSpan? Timeout,
        TxnCommand Then
    ) : TxnDecision;
}
