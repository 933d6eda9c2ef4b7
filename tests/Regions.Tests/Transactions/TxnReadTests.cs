using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Mvcc;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Tests requests in API mode v1, from the message to the response.</summary>
public sealed class TxnReadTests : IDisposable
{
    private readonly MvccRows _rows = new();
    private readonly MonotonicClock _clock = new(TimeProvider.System);

    public void Dispose() => _rows.Dispose();

    [Fact]
    public void Get_distinguishes_absent_from_empty_and_returns_the_commit_timestamp_on_request()
    {
        _rows.Put("a", 10, 11, "one");
        _rows.Put("empty", 10, 11, "");
        _rows.Lock("locked", 5);

        var found = Respond<GetResponse>(
            new GetRequest
            {
                Key = Bytes("a"),
                Version = 20,
                NeedCommitTs = true,
            }
        );
        Assert.Equal(("one", 11ul, false), (found.Value.ToStringUtf8(), found.CommitTs, found.NotFound));
        Assert.False(Respond<GetResponse>(new GetRequest { Key = Bytes("empty"), Version = 20 }).NotFound);
        Assert.True(Respond<GetResponse>(new GetRequest { Key = Bytes("b"), Version = 20 }).NotFound);
        var locked = Respond<GetResponse>(new GetRequest { Key = Bytes("locked"), Version = 20 }).Error.Locked;
        Assert.Equal(
            ("locked", "primary", 5ul),
            (locked.Key.ToStringUtf8(), locked.PrimaryLock.ToStringUtf8(), locked.LockVersion)
        );
    }

    [Fact]
    public void Batch_get_omits_absent_keys()
    {
        _rows.Put("a", 10, 11, "one");
        _rows.Lock("b", 5);
        var response = Respond<BatchGetResponse>(
            new BatchGetRequest { Keys = { Bytes("a"), Bytes("b"), Bytes("c") }, Version = 20 }
        );
        Assert.Equal(["a=one", "b locked"], response.Pairs.Select(Describe));
    }

    [Fact]
    public void Scan_continues_after_a_locked_key()
    {
        foreach (var key in "abcdef")
            _rows.Put($"{key}", 10, 11, $"{key}");
        _rows.Lock("c", 5);

        Assert.Equal(
            ["b=b", "c locked", "d=d"],
            Scan(
                new ScanRequest
                {
                    StartKey = Bytes("b"),
                    EndKey = Bytes("e"),
                    Limit = 10,
                }
            )
        );
        Assert.Equal(
            ["d=d", "c locked"],
            Scan(
                new ScanRequest
                {
                    StartKey = Bytes("e"),
                    Limit = 2,
                    Reverse = true,
                }
            )
        );
        Assert.Equal(["a=a", "c locked", "d=d", "f=f"], Scan(new ScanRequest { Limit = 10, SampleStep = 2 }));
        Assert.Equal(["a=", "b="], Scan(new ScanRequest { Limit = 2, KeyOnly = true }));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Full_page_returns_a_key_to_resume_from(bool isReverse)
    {
        for (var i = 0; i < 100; i++)
            _rows.Put($"key{i:D2}", 10, 11, new string('v', i));
        var request = new ScanRequest
        {
            Limit = 1000,
            Reverse = isReverse,
            SampleStep = 3,
            Version = 20,
        };
        var expected = Scan(request.Clone());
        var found = new List<string>();
        var pages = 0;
        do
        {
            var page = Respond<ScanResponse>(request, maxResponseBytes: 300);
            Assert.InRange(page.CalculateSize(), 1, 300);
            found.AddRange(page.Pairs.Select(Describe));
            request.StartKey = page.ResumeKey;
            pages++;
        } while (!request.StartKey.IsEmpty);

        Assert.Equal(expected, found);
        Assert.True(pages > 5);
        var tooSmall = Respond<ScanResponse>(
            new ScanRequest
            {
                StartKey = Bytes("key99"),
                Limit = 1,
                Version = 20,
            },
            maxResponseBytes: 50
        );
        Assert.Contains("raise max_response_bytes", tooSmall.Error.Abort);
    }

    [Fact]
    public void Lock_scan_returns_all_locks_up_to_a_timestamp_or_fails()
    {
        foreach (var key in "abc")
            _rows.Lock($"{key}", 10);
        _rows.Lock("d", 30, LockKind.Pessimistic);

        string[] Locks(ScanLockRequest request) =>
            [.. Respond<ScanLockResponse>(request).Locks.Select(l => l.Key.ToStringUtf8())];
        Assert.Equal(["a", "b", "c"], Locks(new ScanLockRequest { MaxVersion = 29 }));
        Assert.Equal(["a", "b", "c", "d"], Locks(new ScanLockRequest { MaxVersion = 30 }));
        Assert.Equal(
            ["b", "c"],
            Locks(
                new ScanLockRequest
                {
                    MaxVersion = 30,
                    StartKey = Bytes("b"),
                    Limit = 2,
                }
            )
        );
        Assert.Contains(
            "do not fit",
            Respond<ScanLockResponse>(new ScanLockRequest { MaxVersion = 30 }, maxResponseBytes: 60).Error.Abort
        );
    }

    [Fact]
    public void MVCC_requests_show_all_records_of_a_key()
    {
        var longValue = new string('v', 300);
        _rows.Put("a", 10, 11, longValue);
        _rows.Delete("a", 20, 21);
        _rows.Put("ab", 10, 11, "another key's");
        _rows.Lock("a", 30);

        var info = Respond<MvccGetByKeyResponse>(new MvccGetByKeyRequest { Key = Bytes("a") }).Info;
        Assert.Equal(30ul, info.Lock.StartTs);
        Assert.Equal(
            [(Op.Del, 20ul, 21ul), (Op.Put, 10ul, 11ul)],
            info.Writes.Select(w => (w.Type, w.StartTs, w.CommitTs))
        );
        Assert.Equal([(10ul, longValue)], info.Values.Select(v => (v.StartTs, v.Value.ToStringUtf8())));
        foreach (var startTs in new ulong[] { 20, 30 })
            Assert.Equal(
                "a",
                Respond<MvccGetByStartTsResponse>(new MvccGetByStartTsRequest { StartTs = startTs }).Key.ToStringUtf8()
            );
        Assert.Null(Respond<MvccGetByStartTsResponse>(new MvccGetByStartTsRequest { StartTs = 99 }).Info);
    }

    private List<string> Scan(ScanRequest request)
    {
        request.Version = 20;
        return [.. Respond<ScanResponse>(request).Pairs.Select(Describe)];
    }

    private T Respond<T>(IRegionRequest request, int maxResponseBytes = int.MaxValue)
    {
        var responses = new Responds();
        var read = Read(request, responses, maxResponseBytes);
        var region = new Region { Id = 2 };
        Assert.Null(read.CheckKeys(region));
        using var snapshot = _rows.Snapshot();
        read.ExecuteAllSlices(snapshot, region, _clock);
        return Assert.IsType<T>(Assert.Single(responses.All));
    }

    /// <summary>The machine's own clock may be wrong by years.</summary>
    [Fact]
    public void Timestamps_are_compared_with_those_of_PD()
    {
        var now = _clock.UnixMilliseconds + (400L * 24 * 60 * 60 * 1000);
        Assert.Null(RefusalAt(now, known: null));
        Assert.Null(RefusalAt(now, known: now));
        Assert.StartsWith(
            "invalid max_ts update",
            RefusalAt(now + (25 * 60 * 60 * 1000), known: now),
            StringComparison.Ordinal
        );
    }

    /// <param name="milliseconds">Physical part of the timestamp at which a key is read.</param>
    /// <param name="known">
    /// The time that the store has learned from PD, in milliseconds; null if PD has not sent any.
    /// </param>
    private string? RefusalAt(long milliseconds, long? known)
    {
        var pdTime = new PdTime(_clock);
        if (known is { } time)
            pdTime.Learn(time);
        var request = new GetRequest
        {
            Context = new Context { ApiVersion = APIVersion.V1 },
            Key = Bytes("a"),
            Version = (ulong)TimestampLayout.Compose(milliseconds, 0),
        };
        var scope = new RequestScope(new Responds(), APIVersion.V1, int.MaxValue, IRegionEventListener.None);
        return new RequestFactory(_clock, pdTime, Random.Shared).Create(request, TimeSpan.MaxValue, scope).Refusal;
    }

    private ClientRead Read(IRegionRequest request, IResponder responder, int maxResponseBytes = int.MaxValue)
    {
        request.Context = new Context { ApiVersion = APIVersion.V1 };
        var scope = new RequestScope(responder, APIVersion.V1, maxResponseBytes, IRegionEventListener.None);
        var (read, refusal) = new RequestFactory(_clock, new PdTime(_clock), Random.Shared).Create(
            request,
            TimeSpan.MaxValue,
            scope
        );
        Assert.Null(refusal);
        return Assert.IsAssignableFrom<ClientRead>(read);
    }

    private static string Describe(KvPair pair) =>
        pair.Key.ToStringUtf8() + (pair.Error?.Locked is null ? $"={pair.Value.ToStringUtf8()}" : " locked");

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);

    private sealed class Responds : IResponder
    {
        public List<IMessage> All { get; } = [];

        public void Respond(IMessage response) => All.Add(response);
    }
}
