using Google.Protobuf;

namespace TiKvActors.Regions;

/// <summary>
/// Gives a key to a waiting request, in the log entry that commits the previous owner's lock: see "Hot keys" in
/// docs/internals/performance.md.
/// </summary>
/// <param name="Lock">Sets the waiter's pessimistic lock.</param>
internal sealed record LockHandover(LatchedRequest Waiter, LatchedDecision.Write Lock, IMessage Response)
{
    public LatchedDecision.Write AppendTo(LatchedDecision.Write commit) =>
        commit with
        {
            Mutations = [.. commit.Mutations, .. Lock.Mutations],
            Bytes = commit.Bytes + Lock.Bytes,
            Unlocked = [.. commit.Unlocked.Where(key => key != Lock.Locked[0].Key)],
            Locked = [.. commit.Locked, .. Lock.Locked],
        };
}
