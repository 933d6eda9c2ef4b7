using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Transactions;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Tests the check of a transaction that has started at 20, and wants to commit at 30.</summary>
public sealed class CheckReadsTests : IDisposable, IResponder
{
    private const ulong StartTs = 20;
    private const ulong CommitTs = 30;

    private readonly MvccRows _rows = new();
    private readonly Region _region = new() { Id = 2 };
    private readonly EmptyRangeCache _cleared = new(minKeys: 1);
    private CheckReadsResponse? _response;

    public void Dispose() => _rows.Dispose();

    void IResponder.Respond(IMessage response) => _response = (CheckReadsResponse)response;

    [Theory]
    [InlineData(WriteKind.Put, 20, false)]
    [InlineData(WriteKind.Put, 21, true)]
    [InlineData(WriteKind.Put, 30, true)]
    [InlineData(WriteKind.Put, 31, true)]
    [InlineData(WriteKind.Delete, 25, true)]
    [InlineData(WriteKind.Lock, 25, false)]
    [InlineData(WriteKind.Rollback, 25, false)]
    internal void Only_a_put_or_delete_after_the_snapshot_is_a_change(WriteKind kind, ulong at, bool isChange)
    {
        _rows.Put("k", 1, 2, "old");
        _rows.Write("k", at, new WriteRecord { Kind = kind, StartTs = 10 });
        // Other records must not hide it.
        _rows.Write("k", 29, new WriteRecord { Kind = WriteKind.Lock, StartTs = 28 });
        for (var later = 40ul; later < 60; later += 2)
            _rows.Write("k", later + 1, new WriteRecord { Kind = WriteKind.Lock, StartTs = later });

        Assert.Equal(isChange ? at : null, ErrorOfKeyAndRange()?.Conflict.ConflictCommitTs);
    }

    [Theory]
    [InlineData(LockKind.Put, 5, true)]
    [InlineData(LockKind.Delete, 29, true)]
    [InlineData(LockKind.Put, 31, false)]
    [InlineData(LockKind.Put, StartTs, false)]
    [InlineData(LockKind.Lock, 5, false)]
    [InlineData(LockKind.Pessimistic, 5, false)]
    internal void Only_a_foreign_lock_that_may_become_a_change_is_reported(
        LockKind kind,
        ulong startTs,
        bool isReported
    )
    {
        _rows.Lock("k", startTs, kind);
        Assert.Equal(isReported ? startTs : null, ErrorOfKeyAndRange()?.Locked.LockVersion);
    }

    [Theory]
    [InlineData(LockKind.Lock, false)]
    [InlineData(LockKind.Pessimistic, true)]
    internal void Own_lock_excuses_a_change_only_if_it_is_prewritten(LockKind kind, bool isChange)
    {
        _rows.Put("k", 24, 25, "new");
        _rows.Lock("k", StartTs, kind);
        Assert.Equal(isChange, ErrorOfKeyAndRange() is not null);
    }

    [Fact]
    public void Snapshot_below_the_safe_point_cannot_be_checked()
    {
        _region.GcSafePoint = StartTs + 1;
        Assert.True(BelowSafePointError.Is(ErrorOfKeyAndRange()!.Abort));
    }

    [Theory]
    [InlineData("a", 19, false)]
    [InlineData("a", 21, true)]
    [InlineData("x", 21, false)]
    public void Range_that_was_range_deleted_or_ingested_after_the_snapshot_is_a_change(
        string start,
        ulong at,
        bool isChange
    )
    {
        _region.RangeDeletions.Add(new RangeDeletion { StartKey = RegionKeys.FromTxnKey(Bytes(start)), Ts = at });
        Assert.Equal(isChange, Check("k", "l").Error?.Retryable.Contains("between \"k\" and \"l\"") == true);
    }

    [Fact]
    public void Check_of_many_keys_stops_and_skips_them_once_a_scan_has_found_them_deleted()
    {
        for (var i = 0; i <= CheckReads.MaxKeys; i++)
            _rows.Delete($"k{i:D5}", 1, 2);
        _rows.Put("l", 24, 25, "new");
        var first = Check("a", "z");
        Assert.Equal((null, $"k{CheckReads.MaxKeys}"), (first.Error, first.ResumeKey.ToStringUtf8()));
        Assert.NotNull(Check(first.ResumeKey.ToStringUtf8(), "z").Error.Conflict);

        using (var snapshot = _rows.Snapshot())
        using (var scanner = new SnapshotScanner(snapshot, new ReadView(StartTs), [], [], cleared: _cleared))
            Assert.Equal(ScanStopReason.End, scanner.MoveNext());
        Assert.NotNull(Check("a", "z").Error.Conflict);
    }

    [Fact]
    public void Ranges_must_ascend_and_lie_in_the_region()
    {
        var request = Request("k", "m");
        _region.EndKey = RegionKeys.FromTxnKey(Bytes("l"));
        Assert.NotNull(Create(request).CheckKeys(_region)?.KeyNotInRegion);
        request.Ranges.Add(new KeyRange { StartKey = Bytes("l") });
        Assert.Contains("before the previous one ends", RequestFactory.Check(request, APIVersion.V1));
    }

    /// <summary>Checks the key k on its own and as part of a range, which must have the same result.</summary>
    private KeyError? ErrorOfKeyAndRange()
    {
        var error = Check("k", "k\0").Error;
        Assert.Equal(error, Check("a", "z").Error);
        return error;
    }

    private CheckReadsResponse Check(string start, string end)
    {
        var check = Create(Request(start, end));
        Assert.Null(check.CheckKeys(_region));
        using var snapshot = _rows.Snapshot();
        check.Execute(snapshot, new PeerView(_region) { Cleared = _cleared }, new MonotonicClock(TimeProvider.System));
        return _response!;
    }

    private CheckReads Create(CheckReadsRequest request) =>
        new(request, TimeSpan.MaxValue, new RequestScope(this, APIVersion.V1, int.MaxValue, IRegionEventListener.None));

    private static CheckReadsRequest Request(string start, string end) =>
        new()
        {
            Context = new Context { ApiVersion = APIVersion.V1 },
            StartVersion = StartTs,
            CommitVersion = CommitTs,
            Ranges =
            {
                new KeyRange { StartKey = Bytes(start), EndKey = Bytes(end) },
            },
        };

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);
}
