using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Tests.Costs;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Transaction 10 has prewritten a primary and a secondary key, and commits at 40.</summary>
public sealed class LockHandoverTests : IDisposable
{
    private readonly TestStore _store = new();
    private readonly OneRegion _region;
    private readonly ByteString _primary;
    private readonly ByteString _secondary;
    private readonly ByteString _value = ByteString.CopyFrom(new byte[1_000]);

    public LockHandoverTests()
    {
        var keys = new RequestGenerator("handover", ListStyle.Ascending);
        _region = new OneRegion(keys, _store, new MonotonicClock(TimeProvider.System));
        _primary = keys.Key(1);
        _secondary = keys.Key(2);
        Send(
            new PrewriteRequest
            {
                StartVersion = 10,
                PrimaryLock = _primary,
                Mutations = { Put(_primary), Put(_secondary) },
            }
        );
    }

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Oldest_waiter_gets_the_lock_and_the_value_before_the_commit_is_durable(bool isAsync)
    {
        var key = isAsync ? _primary : _secondary;
        var young = Lock(key, 30);
        var old = Lock(key, 20);

        var commit = BeginCommit(key, isAsync);

        var result = Assert.IsType<PessimisticLockResponse>(old.Response).Results.Single();
        Assert.Equal((_value, 40ul), (result.Value, result.LockedWithConflictTs));
        var prewrite = Send(
            new PrewriteRequest
            {
                StartVersion = 20,
                ForUpdateTs = 40,
                PrimaryLock = key,
                Mutations = { Put(key) },
                PessimisticActions = { PrewriteRequest.Types.PessimisticAction.DoPessimisticCheck },
            }
        );
        Assert.Null(commit.Response);
        Sync();
        Assert.Equal(new CommitResponse { CommitVersion = 40 }, commit.Response);
        Assert.Equal(new PrewriteResponse(), prewrite.Response);
        Assert.Null(young.Response);
        Assert.Equal(20ul, _region.Leader.Peer.Requests.Scheduler.WaitsForLocks.Single().LockTs);
    }

    [Fact]
    public void Primary_of_a_two_phase_commit_hands_nothing_over()
    {
        var waiter = Lock(_primary, 20);

        BeginCommit(_primary);

        Assert.Null(waiter.Response);
        Sync();
        Assert.Equal(_value, Assert.IsType<PessimisticLockResponse>(waiter.Response).Results.Single().Value);
    }

    [Fact]
    public void Waiter_that_was_rolled_back_gets_no_lock()
    {
        var waiter = Lock(_secondary, 20);
        Send(new BatchRollbackRequest { StartVersion = 20, Keys = { _secondary } });

        BeginCommit(_secondary);
        Sync();

        Assert.NotEmpty(Assert.IsType<PessimisticLockResponse>(waiter.Response).Errors);
    }

    private Mutation Put(ByteString key) =>
        new()
        {
            Op = Op.Put,
            Key = key,
            Value = _value,
        };

    private Caller Lock(ByteString key, ulong startTs) =>
        Send(
            new PessimisticLockRequest
            {
                StartVersion = startTs,
                ForUpdateTs = startTs,
                PrimaryLock = key,
                Mutations =
                {
                    new Mutation { Op = Op.PessimisticLock, Key = key },
                },
                ReturnValues = true,
                WakeUpMode = PessimisticLockWakeUpMode.WakeUpModeForceLock,
            }
        );

    private Caller BeginCommit(ByteString key, bool isAsync = false)
    {
        _region.Cluster.HoldJournal(_region.Leader.StoreId);
        return Send(
            new CommitRequest
            {
                StartVersion = 10,
                CommitVersion = 40,
                Keys = { key },
                UseAsyncCommit = isAsync,
            }
        );
    }

    private void Sync()
    {
        _region.Cluster.ReleaseJournal(_region.Leader.StoreId);
        _region.Cluster.Run();
    }

    private Caller Send(IRegionRequest message)
    {
        var caller = new Caller();
        _region.Cluster.Submit(_region.Leader, _region.Create(message, TimeSpan.MaxValue, caller)!);
        return caller;
    }

    private sealed class Caller : IResponder
    {
        public IMessage? Response { get; private set; }

        public void Respond(IMessage response)
        {
            Assert.Null(Response);
            Response = response;
        }
    }
}
