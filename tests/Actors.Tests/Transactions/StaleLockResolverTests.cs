using Google.Protobuf;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol.Kvrpcpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Tests.Transactions;

public sealed class StaleLockResolverTests
{
    private static readonly ByteString _gaveUp = ByteString.CopyFromUtf8("gave up");
    private static readonly ByteString _primary = ByteString.CopyFromUtf8("primary");

    /// <summary>
    /// A live transaction that gave up locking its first key, and has chosen another primary key since.
    /// </summary>
    private sealed class LiveTransaction : IRegionCaller
    {
        public List<ByteString> RolledBack { get; } = [];

        public Task<T> AskAsync<T>(ByteString key, Context context, Func<Region, IRegionRequest> build)
            where T : class, IRegionResponse => Task.FromResult((T)Respond(build(new Region())));

        private IRegionResponse Respond(IRegionRequest request)
        {
            if (request is not PessimisticRollbackRequest rollback)
                return ((CheckTxnStatusRequest)request).PrimaryKey == _primary
                    ? new CheckTxnStatusResponse { LockTtl = 1000 }
                    : new CheckTxnStatusResponse { Error = new KeyError { PrimaryMismatch = new PrimaryMismatch() } };
            RolledBack.AddRange(rollback.Keys);
            return new PessimisticRollbackResponse();
        }
    }

    [Fact]
    public async Task Locks_of_a_live_transaction_stay_when_its_abandoned_locks_are_rolled_back()
    {
        var transaction = new LiveTransaction();
        await new StaleLockResolver(transaction, APIVersion.V1).ResolveAsync(
            [LockOn(_gaveUp, _gaveUp), LockOn(_primary, _primary)],
            now: ulong.MaxValue
        );
        Assert.Equal([_gaveUp], transaction.RolledBack);
    }

    /// <summary>
    /// Two transactions of different clients with the same start timestamp. Only one of them is committed.
    /// </summary>
    private sealed class Twins : IRegionCaller
    {
        public List<ulong> Outcomes { get; } = [];

        public Task<T> AskAsync<T>(ByteString key, Context context, Func<Region, IRegionRequest> build)
            where T : class, IRegionResponse => Task.FromResult((T)Respond(build(new Region())));

        private IRegionResponse Respond(IRegionRequest request)
        {
            if (request is CheckTxnStatusRequest check)
                return new CheckTxnStatusResponse { CommitVersion = check.PrimaryKey == _primary ? 9ul : 0 };
            Outcomes.Add(((ResolveLockRequest)request).CommitVersion);
            return new ResolveLockResponse();
        }
    }

    [Fact]
    public async Task Outcome_of_a_transaction_is_not_applied_to_another_one_with_its_timestamp()
    {
        var twins = new Twins();
        var resolver = new StaleLockResolver(twins, APIVersion.V1);
        foreach (var primary in new[] { _gaveUp, _primary })
            await resolver.ResolveAsync([new(LockOn(primary, primary)) { LockType = Op.Put }], now: ulong.MaxValue);
        Assert.Equal([0ul, 9ul], twins.Outcomes);
    }

    [Fact]
    public async Task Locks_of_several_live_transactions_do_not_count_as_resolved()
    {
        LockInfo[] locks =
        [
            LockOn(_gaveUp, _gaveUp),
            LockOn(_primary, _primary),
            new(LockOn(_gaveUp, _primary)) { LockVersion = 2 },
        ];
        Assert.Equal(
            1,
            await new StaleLockResolver(new LiveTransaction(), APIVersion.V1).ResolveAsync(locks, now: ulong.MaxValue)
        );
    }

    /// <summary>A region with one lock of a transaction that began at 29, and was rolled back.</summary>
    private sealed class LockedRegion : IRegionCaller
    {
        public bool IsLocked { get; private set; } = true;

        public Task<T> AskAsync<T>(ByteString key, Context context, Func<Region, IRegionRequest> build)
            where T : class, IRegionResponse => Task.FromResult((T)Respond(build(new Region())));

        private IRegionResponse Respond(IRegionRequest request)
        {
            switch (request)
            {
                case ScanLockRequest { MaxVersion: >= 29 } when IsLocked:
                    var found = new LockInfo(LockOn(_gaveUp, _primary)) { LockType = Op.Put, LockVersion = 29 };
                    return new ScanLockResponse { Locks = { found } };
                case ScanLockRequest:
                    return new ScanLockResponse();
                case ResolveLockRequest:
                    IsLocked = false;
                    return new ResolveLockResponse();
                default:
                    return new CheckTxnStatusResponse();
            }
        }
    }

    [Theory]
    [InlineData(29, true)]
    [InlineData(30, false)]
    public async Task Locks_are_resolved_only_below_the_safe_point(ulong safePoint, bool staysLocked)
    {
        var region = new LockedRegion();
        var resolver = new StaleLockResolver(region, APIVersion.V1);
        await resolver.ResolveAllAsync(safePoint, new Dictionary<ByteString, ByteString>());
        Assert.Equal(staysLocked, region.IsLocked);
    }

    private static LockInfo LockOn(ByteString key, ByteString primary) =>
        new()
        {
            Key = key,
            PrimaryLock = primary,
            LockVersion = 1,
            LockType = Op.PessimisticLock,
        };
}
