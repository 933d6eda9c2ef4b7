using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using static TiKvActors.Placement.Tests.Etcd.Requests;

namespace TiKvActors.Placement.Tests.Etcd;

/// <summary>
/// Tests keys, limits and recovery. tests/Conformance compares the details of responses with those of etcd.
/// </summary>
public sealed class EtcdStoreTests
{
    private static readonly EtcdConfig _small = new(QuotaBytes: 1000, HistoryBytes: 4000);

    private readonly EtcdStore _store = NewStore(_small);

    [Fact]
    public void Range_reads_earlier_revisions_until_they_are_compacted()
    {
        Run(Put("b", "1"), Txn(Put("a", "2"), Put("b", "3")), Delete("a"), Delete("absent"));
        Assert.Equal(["", "b=1", "a=2 b=3", "b=3"], Enumerable.Range(1, 4).Select(revision => Read(revision)));
        Run(Compact(3));
        Assert.Equal("a=2 b=3", Read(3));
        Assert.Equal((EtcdError.Compacted, EtcdError.FutureRevision), (ErrorOf(GetAll(2)), ErrorOf(GetAll(5))));
    }

    [Fact]
    public void Transaction_creates_a_key_only_if_it_is_absent()
    {
        var create = Txn(Put("owner"));
        create.Operation.RequestTxn.Compare.Add(
            new Compare { Key = Text("owner"), Target = Compare.Types.CompareTarget.Create }
        );
        Assert.True(_store.Execute(create).Operation.ResponseTxn.Succeeded);
        Assert.False(_store.Execute(create).Operation.ResponseTxn.Succeeded);
        Assert.Equal(2, _store.Keys.Revision);
    }

    [Fact]
    public void Revocation_deletes_the_keys_that_still_have_the_lease_in_one_revision()
    {
        Run(Grant(7, 10), Put("a", lease: 7), Put("b", lease: 7), Put("c", lease: 7), Put("b", "kept"));
        Run(new EtcdRequest { Revoke = new() { ID = 7 } });
        Assert.Equal(("b=kept", 6), (Read(), _store.Keys.Revision));
    }

    [Fact]
    public void Quota_refuses_growth_until_keys_are_deleted()
    {
        Run(Put("a", new string('x', 900)));
        Assert.Equal((EtcdError.NoSpace, EtcdError.NoSpace), (ErrorOf(Put("b")), ErrorOf(Grant(1, 10))));
        Run(Put("a", new string('y', 900)), Delete("a"), Put("b"));
    }

    [Fact]
    public void History_compacts_itself_and_keeps_the_latest_revisions()
    {
        for (var i = 0; i < 1000; i++)
        {
            Run(Put("a", $"{i}"));
            _store.LimitHistory();
            Assert.InRange(_store.Keys.HistoryBytes, 1, _small.HistoryBytes);
        }

        Assert.Equal("a=979", Read(_store.Keys.Revision - 20));
    }

    [Fact]
    public void Transaction_with_too_many_operations_or_too_large_a_response_is_refused()
    {
        var store = NewStore(new EtcdConfig());
        store.Execute(Put("a", new string('x', 1 << 20)));
        Assert.Equal(EtcdError.ReadsTooMuch, store.Execute(Txn(Enumerable.Repeat(GetAll(), 10))).Error);
        Assert.Equal(EtcdError.TooManyOperations, ErrorOf(Txn(Enumerable.Repeat(GetAll(), 129))));
        Assert.Equal(
            EtcdError.TooManyOperations,
            ErrorOf(Enumerable.Range(0, 17).Aggregate(GetAll(), (inner, _) => Txn(inner)))
        );
        Assert.Equal(
            EtcdError.TooManyOperations,
            ErrorOf(Txn(Enumerable.Repeat(Txn(Enumerable.Repeat(GetAll(), 60)), 60)))
        );
    }

    [Fact]
    public void Failed_requests_change_nothing_and_journal_and_snapshots_restore_all_others()
    {
        var random = new Random(1);
        var requests = new RandomEtcdRequests(random);
        var copy = NewStore(_small);
        for (var i = 0; i < 5000; i++)
        {
            var before = _store.ToSnapshot();
            requests.Revision = before.Revision;
            EtcdRequest request;
            if (i % 100 == 0)
                request = requests.Compaction();
            else if (i % 10 == 0)
                request = (EtcdRequest)Filled.Message(EtcdRequest.Descriptor, random);
            else
                request = requests.Next();
            if (ErrorOf(request) != EtcdError.None)
                Assert.Equal(before, _store.ToSnapshot());
            if (request.Grant is { ID: < 0 } hostile)
                _store.Execute(new EtcdRequest { Revoke = new() { ID = hostile.ID } });
            _store.LimitHistory();
            if (i % 3 > 0)
                continue;
            copy.Replay(_store.TakeChanges() ?? new EtcdChanged());
            Assert.Equal(_store.ToSnapshot(), copy.ToSnapshot());
            Assert.Equal((_store.Keys.Bytes, _store.Keys.HistoryBytes), (copy.Keys.Bytes, copy.Keys.HistoryBytes));
            copy = NewStore(_small);
            copy.Restore(_store.ToSnapshot());
        }
    }

    private static EtcdStore NewStore(EtcdConfig config) => new(config, new Random(1));

    private EtcdError ErrorOf(EtcdRequest request) => _store.Execute(request).Error;

    private void Run(params EtcdRequest[] requests) =>
        Assert.All(requests, request => Assert.Equal(EtcdError.None, ErrorOf(request)));

    private string Read(long revision = 0) =>
        string.Join(
            ' ',
            _store
                .Execute(GetAll(revision))
                .Operation.ResponseRange.Kvs.Select(p => $"{p.Key.ToStringUtf8()}={p.Value.ToStringUtf8()}")
        );
}
