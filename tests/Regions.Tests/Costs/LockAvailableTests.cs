using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Tests.Costs;

public sealed class LockAvailableTests : IDisposable
{
    private readonly TestStore _store = new();
    private readonly OneRegion _region;
    private ulong _timestamp = RequestGenerator.StartTs;

    public LockAvailableTests() =>
        _region = new OneRegion(
            new RequestGenerator("00000001", ListStyle.Ascending),
            _store,
            new MonotonicClock(new VirtualTime())
        );

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void Concurrent_requests_share_the_first_keys_without_a_retry(int limit)
    {
        const int Workers = 64;
        Write(Op.Put, first: 0, count: 300);
        var locked = new List<ByteString>();
        _region.OnResponse = response => locked.AddRange(((LockAvailableResponse)response).Pairs.Select(p => p.Key));
        var requests = Enumerable.Range(0, Workers).Select(_ => _region.Create(Request(limit), TimeSpan.MaxValue)!);
        _region.Cluster.Submit(_region.Leader, [.. requests]);
        Assert.Equal(Enumerable.Range(0, Workers * limit).Select(Key), locked);
    }

    [Fact]
    public void Response_ends_after_a_megabyte_and_locks_only_its_own_keys()
    {
        Write(Op.Put, first: 0, count: 4, valueBytes: 400_000);
        Assert.Equal([Key(0), Key(1)], Send(Request(limit: 100)).Pairs.Select(pair => pair.Key));
        Assert.Equal([Key(2), Key(3)], Send(Request(limit: 100)).Pairs.Select(pair => pair.Key));
    }

    [Fact]
    public void Scan_of_many_deleted_keys_continues_in_the_next_request()
    {
        const int Deleted = 16_384;
        Write(Op.Del, first: 0, Deleted);
        Write(Op.Put, first: Deleted, count: 1);
        var request = Request(limit: 1);
        var paused = Send(request);
        Assert.Empty(paused.Pairs);
        request.StartKey = paused.ResumeKey;
        Assert.Equal(Key(Deleted), Assert.Single(Send(request).Pairs).Key);
    }

    private static ByteString Key(int index) => ByteString.CopyFromUtf8($"00000001/{index:D5}");

    private void Write(Op op, int first, int count, int valueBytes = 0)
    {
        var value = ByteString.CopyFrom(new byte[valueBytes]);
        var mutations = Enumerable
            .Range(first, count)
            .Select(i => new Mutation
            {
                Op = op,
                Key = Key(i),
                Value = value,
            });
        _region.Submit(
            new PrewriteRequest
            {
                Mutations = { mutations },
                PrimaryLock = Key(first),
                StartVersion = OneRegion.IssuedTs,
                TryOnePc = true,
            }
        );
    }

    private LockAvailableRequest Request(int limit)
    {
        _timestamp++;
        return new LockAvailableRequest
        {
            StartKey = Key(0),
            EndKey = _region.Generator.End,
            Limit = (uint)limit,
            StartVersion = _timestamp,
            ForUpdateTs = _timestamp,
        };
    }

    private LockAvailableResponse Send(LockAvailableRequest request)
    {
        _region.Submit(request);
        return (LockAvailableResponse)_region.Response!;
    }
}
