using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using Region = TiKvActors.Protocol.Metapb.Region;
using Request = TiKvActors.Protocol.RaftCmdpb.Request;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>The outcome of a request, which the tests read instead of a client.</summary>
internal sealed class Outcome
{
    public bool IsSettled { get; private set; }

    public Error? Error { get; private set; }

    public object? Result { get; private set; }

    public RegionErrorKind? Kind => Error?.Kind();

    public void Set(Error? error, object? result = null)
    {
        Assert.False(IsSettled, "a request was answered twice");
        IsSettled = true;
        Error = error;
        Result = result;
    }
}

internal sealed class TestWrite(Context context, TimeSpan deadline, params Request[] mutations)
    : WriteRequest(context, deadline)
{
    public Outcome Outcome { get; } = new();

    public bool Imports { get; init; }

    public override bool IsImport => Imports;

    public override IReadOnlyList<Request> Mutations => mutations;

    public override int Bytes =>
        mutations.Sum(m => ((m.Put?.Key ?? m.Delete?.Key)?.Length ?? 0) + (m.Put?.Value.Length ?? 0));

    public override void Succeed() => Outcome.Set(null);

    public override void Fail(Error error) => Outcome.Set(error);

    public static TestWrite Put(PeerCluster.Replica at, string key, string value) =>
        new(at.Context(), TimeSpan.MaxValue, Requests.Put(key, value));
}

internal sealed class TestRead(Context context, TimeSpan deadline, string key, ulong readTs = 0)
    : ReadRequest(context, deadline)
{
    private readonly ByteString _key = Requests.Bytes(key);

    public Outcome Outcome { get; } = new();

    public override bool IsScan => false;

    public override ulong ReadTs => readTs;

    public override Error? CheckKeys(Region region) =>
        KeyRanges.Contains(region, _key) ? null : RegionErrors.KeyNotInRegion(_key, region);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock) =>
        throw new NotSupportedException();

    public override void FailRead(string reason) => Outcome.Set(null, reason);

    public void Serve(MemoryStore store) => Outcome.Set(null, store.Data.GetValueOrDefault(_key)?.ToStringUtf8());

    public override void Fail(Error error) => Outcome.Set(error);

    public static TestRead Get(PeerCluster.Replica at, string key) => new(at.Context(), TimeSpan.MaxValue, key);
}

/// <summary>
/// A request that reads, decides and writes. It decides on the data and the region that the peer passes to it.
/// </summary>
internal abstract class TestDecision(Context context, string key) : LatchedRequest(context, TimeSpan.MaxValue)
{
    public Outcome Outcome { get; } = new();

    /// <summary>What the peer has passed to the last decision.</summary>
    public LeaderView? View { get; set; }

    protected string Key { get; } = key;

    public override IReadOnlyList<ByteString> Keys { get; } = [Requests.Bytes(key)];

    public override bool MayConflictWithBlindWrites => true;

    public sealed override void Decide(IDataSnapshot snapshot, LeaderView peer, MonotonicClock clock) =>
        throw new NotSupportedException();

    public abstract void Decide(MemoryStore store, Region region);

    public override void FailRead(string reason) => Outcome.Set(null, reason);

    public override void Fail(Error error) => Outcome.Set(error);
}

internal sealed class TestSwap(Context context, string key, string? expected, string value) : TestDecision(context, key)
{
    private bool _matches;

    public override void Decide(MemoryStore store, Region region) =>
        _matches = store.Data.GetValueOrDefault(Keys[0])?.ToStringUtf8() == expected;

    public override LatchedDecision Conclude(ulong? highestReadTs) =>
        new LatchedDecision.Write(_matches ? [Requests.Put(Key, value)] : [], value.Length);

    public override void Complete() => Outcome.Set(null, _matches);
}

/// <summary>Sets the region's guard, and repeats its decision until the region has the guard.</summary>
internal sealed class TestGuard(Context context, ulong startTs) : TestDecision(context, "a")
{
    private const int MaxSteps = 10;

    private bool _isSet;

    public int Steps { get; private set; }

    public override Error? CheckOpen(Region region) => null;

    public override void Decide(MemoryStore store, Region region)
    {
        _isSet = (region.IsInFlashback ? region.FlashbackStartTs : 0) == startTs;
        Steps++;
    }

    public override LatchedDecision Conclude(ulong? highestReadTs) =>
        _isSet ? new LatchedDecision.Write([], 0) : new LatchedDecision.SetFlashback(startTs);

    public override bool HasNextStep() => !_isSet && Steps < MaxSteps;

    public override void Complete() => Outcome.Set(null, _isSet);
}

/// <summary>
/// Takes a lock for a transaction, or waits for it. The value of a locked key is the start timestamp of the lock's
/// owner.
/// </summary>
/// <param name="taken">
/// The key that the request locks when the key that it waits for is free; null for the same key.
/// </param>
internal sealed class TestLock(
    Context context,
    string key,
    ulong startTs,
    TimeSpan? timeout = null,
    string? taken = null
) : TestDecision(context, key)
{
    private ulong _owner;
    private bool _hasWaited;
    private bool _isReleased;

    /// <summary>The start timestamp of the transaction whose lock closes a deadlock.</summary>
    public ulong? DeadlockTs { get; private set; }

    /// <summary>
    /// If true, the request does not take the lock after it has waited for it, but tells the client to retry.
    /// </summary>
    public bool ComesAgain { get; init; }

    public bool IsFirstLock { get; init; }

    public TimeSpan Extension { get; init; }

    public override bool MayDeadlock => !IsFirstLock;

    public override TimeSpan TimeoutAfterNewOwner => Extension;

    public override bool ClientWillRetry => _isReleased;

    public override void Decide(MemoryStore store, Region region) =>
        _owner = store.Data.TryGetValue(Keys[0], out var owner) ? ulong.Parse(owner.ToStringUtf8()) : 0;

    public override LatchedDecision Conclude(ulong? highestReadTs)
    {
        if (_owner == startTs)
            return new LatchedDecision.Write([], 0);
        if (_owner != 0)
        {
            _hasWaited = true;
            return new LatchedDecision.Wait(Keys[0], startTs, _owner, timeout);
        }

        _isReleased = ComesAgain && _hasWaited;
        if (_isReleased)
            return new LatchedDecision.Write([], 0);
        _owner = startTs;
        var record = new LockRecord
        {
            Kind = LockKind.Pessimistic,
            Primary = Keys[0],
            StartTs = startTs,
        };
        return new LatchedDecision.Write([Requests.Put(taken ?? Key, $"{startTs}")], 1)
        {
            Locked = [new TakenLock(Requests.Bytes(taken ?? Key), record, IsNew: true)],
        };
    }

    public override void Deadlocked(Deadlock deadlock) => DeadlockTs = deadlock.LockTs;

    public override void Complete() => Outcome.Set(null, _owner == startTs);
}

/// <summary>Sets or changes a pessimistic lock, which the leader may keep in memory.</summary>
/// <param name="times">How often the request contains the key.</param>
internal sealed class TestPessimisticLock(Context context, string key, string primary, bool isNew, int times = 1)
    : TestDecision(context, key)
{
    public override void Decide(MemoryStore store, Region region) { }

    public override LatchedDecision Conclude(ulong? highestReadTs)
    {
        var record = new LockRecord
        {
            Kind = LockKind.Pessimistic,
            Primary = Requests.Bytes(primary),
            StartTs = 10,
        };
        var taken = new TakenLock(Keys[0], record, isNew);
        return new LatchedDecision.Write([Requests.Put(Key, primary)], 1)
        {
            Pessimistic = [.. Enumerable.Repeat(taken, times)],
        };
    }

    public override void Complete() => Outcome.Set(null);
}

/// <summary>Reads at a timestamp, and records what the peer passes to its decision.</summary>
internal sealed class TestObserver(Context context, ulong readTs) : TestDecision(context, "a")
{
    public override ulong ReadTs => readTs;

    public bool IsFastCommit { get; init; }

    public override bool CommitsAboveReads => IsFastCommit;

    public ulong? HighestReadTs { get; private set; }

    public override void Decide(MemoryStore store, Region region) { }

    public override LatchedDecision Conclude(ulong? highestReadTs)
    {
        HighestReadTs = highestReadTs;
        return new LatchedDecision.Write([], 0);
    }

    public override void Complete() => Outcome.Set(null);
}

internal sealed class TestUnlock(Context context, string key) : TestDecision(context, key)
{
    public override void Decide(MemoryStore store, Region region) { }

    public override LatchedDecision Conclude(ulong? highestReadTs)
    {
        var delete = Requests.Delete(Key);
        delete.Delete.Cf = "lock";
        return new LatchedDecision.Write([delete], 1) { Unlocked = Keys };
    }

    public override void Complete() => Outcome.Set(null);
}

internal sealed class TestSplit(Context context, params string[] keys)
    : TiKvActors.Regions.SplitRequest(context, TimeSpan.MaxValue)
{
    public Outcome Outcome { get; } = new();

    public override IReadOnlyList<ByteString> SplitKeys { get; } = [.. keys.Select(Requests.Bytes)];

    public override void Succeed(IReadOnlyList<Region> regions) => Outcome.Set(null, regions);

    public override void Fail(Error error) => Outcome.Set(error);
}

internal sealed class TestMerge(Context context, Region target) : MergeRequest(context, TimeSpan.MaxValue)
{
    public Outcome Outcome { get; } = new();

    public override Region Target => target;

    public override void Succeed() => Outcome.Set(null);

    public override void Fail(Error error) => Outcome.Set(error);
}

internal sealed class TestChangePeers(Context context, params ChangePeerRequest[] changes)
    : ChangePeersRequest(context, TimeSpan.MaxValue)
{
    public Outcome Outcome { get; } = new();

    public override ChangePeerV2Request Changes { get; } = new() { Changes = { changes } };

    public override void Succeed(Region region) => Outcome.Set(null, region);

    public override void Fail(Error error) => Outcome.Set(error);
}

internal sealed class TestTransfer(Context context, Protocol.Metapb.Peer to)
    : TiKvActors.Regions.TransferLeaderRequest(context, TimeSpan.MaxValue)
{
    public Outcome Outcome { get; } = new();

    public override Protocol.Metapb.Peer To => to;

    public override void Succeed() => Outcome.Set(null);

    public override void Fail(Error error) => Outcome.Set(error);
}
