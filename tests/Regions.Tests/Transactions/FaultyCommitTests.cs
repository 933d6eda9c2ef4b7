using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Tests.Costs;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Tests that wrong commit timestamps leave no rows that a backup or a watch could not read.</summary>
public sealed class FaultyCommitTests : IDisposable
{
    private static readonly ByteString _longValue = ByteString.CopyFrom(new byte[1000]);

    private readonly TestStore _store = new();
    private readonly RequestGenerator _keys = new("00000001", ListStyle.Ascending);
    private OneRegion _region;

    public FaultyCommitTests() => _region = NewLeader();

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Read_passes_a_record_that_has_replaced_the_target_of_its_own_hint()
    {
        Commit(Op.Put, startTs: 10, commitTs: 20);
        for (var startTs = 30ul; startTs < 130; startTs += 10)
            Commit(Op.Lock, startTs, startTs + 1);
        Commit(Op.Lock, startTs: 15, commitTs: 20);

        Assert.True(Get().NotFound);
    }

    [Fact]
    public void Transaction_of_the_future_is_not_committed_again_by_the_next_leader()
    {
        const ulong Future = 1ul << 40;
        Commit(Op.Put, Future, Future + 1);
        _region = NewLeader();
        Commit(Op.Put, Future, Future + 2);
        _region.Submit(new GCRequest { SafePoint = Future + 3 });

        Assert.Equal(_longValue, Get().Value);
    }

    private OneRegion NewLeader() => new(_keys, _store, new MonotonicClock(new VirtualTime()));

    private void Commit(Op op, ulong startTs, ulong commitTs)
    {
        var mutation = new Mutation
        {
            Op = op,
            Key = _keys.Key(0),
            Value = _longValue,
        };
        _region.Submit(
            new PrewriteRequest
            {
                Mutations = { mutation },
                PrimaryLock = mutation.Key,
                StartVersion = startTs,
                SkipConstraintCheck = true,
            }
        );
        _region.Submit(new ResolveLockRequest { StartVersion = startTs, CommitVersion = commitTs });
    }

    private GetResponse Get()
    {
        _region.Submit(new GetRequest { Key = _keys.Key(0), Version = ulong.MaxValue });
        return (GetResponse)_region.Response!;
    }
}
