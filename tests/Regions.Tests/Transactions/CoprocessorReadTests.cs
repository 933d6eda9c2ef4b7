using Google.Protobuf;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Coprocessorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;
using TiKvActors.Regions.Transactions.Reads;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Tests how coprocessor requests scan. The handle of each row is its number as eight digits.</summary>
public sealed class CoprocessorReadTests : IResponder, IDisposable
{
    private const int Rows = 3000;
    private const string Table = "t........_r";

    private readonly MvccRows _rows = new();
    private readonly RestlessTime _time = new();
    private readonly MonotonicClock _clock;
    private readonly List<IMessage> _responses = [];
    private Random _random = new(1);
    private long _freeBytes = long.MaxValue;
    private long _maxMemoryBytes = long.MaxValue;
    private int _slices;
    private RowMemory? _rowMemory;
    private TimeSpan? _canceledAt;

    public CoprocessorReadTests()
    {
        _clock = new MonotonicClock(_time);
        for (var id = 0; id < Rows; id++)
            _rows.Put(Key(id), 10, 11, "\0");
    }

    bool IResponder.IsCanceled => _canceledAt is { } time && _clock.Now >= time;

    public void Dispose() => _rows.Dispose();

    void IResponder.Respond(IMessage response) => _responses.Add(response);

    bool IResponder.TryReserve(long bytes) => (_freeBytes -= bytes) >= 0;

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 0)]
    [InlineData(false, 100)]
    [InlineData(true, 100)]
    public void Slices_and_pages_return_each_visible_row_once(bool isDescending, uint pageRows)
    {
        foreach (var id in Enumerable.Range(200, 500))
            _rows.Delete(Key(id), 12, id < 600 ? 13ul : 30);
        var request = Scan(isDescending, (0, 1000), (1001, 1002), (1005, 1004), (2500, 9999));
        request.PagingSize = pageRows;

        var found = new List<int>();
        var pages = 0;
        for (Response? page = null; page is null or { Range: not null }; pages++)
        {
            found.AddRange(IdsOf(page = Respond(request)));
            foreach (var range in page.Range is null ? [] : request.Ranges)
            {
                (range.Start, range.End) = isDescending
                    ? (range.Start, KeyRanges.MinEnd(range.End, page.Range!.Start))
                    : (KeyRanges.MaxStart(range.Start, page.Range!.End), range.End);
            }
        }

        var expected = Enumerable.Range(0, Rows).Where(id => id is < 200 or (>= 600 and < 1000) or 1001 or >= 2500);
        Assert.Equal(isDescending ? expected.Reverse() : expected, found);
        Assert.Equal(pageRows == 0 ? 1 : 12, pages);
        Assert.InRange(_slices, pages + 10, Rows);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Large_request_without_paging_is_divided_into_buckets_that_fit(bool isDescending)
    {
        _maxMemoryBytes = 100_000;
        _time.StepMillis = 0;
        _rows.Lock(Key(1500), 15);
        var request = Scan(isDescending, (0, Rows));
        request.Context.BucketsVersion = 1ul << 60;

        var buckets = Respond(request).RegionError.BucketVersionNotMatch;

        Assert.True(buckets.Version > request.Context.BucketsVersion);
        Assert.InRange(buckets.Keys.Count, 8, 24);
        _rows.Unlock(Key(1500));
        int[] bounds = [0, .. buckets.Keys.Select(key => int.Parse(key.Span[Table.Length..])), Rows];
        var found = bounds.Zip(bounds[1..]).SelectMany(bucket => IdsOf(Respond(Scan(isDescending, bucket))).Order());
        Assert.Equal(Enumerable.Range(0, Rows), found);
    }

    [Fact]
    public void Slow_division_returns_the_buckets_so_far_before_its_deadline()
    {
        _maxMemoryBytes = 100_000;
        _time.StepMillis = 100;

        var response = Respond(Scan(false, (0, Rows)), deadline: _clock.Now + TimeSpan.FromSeconds(50));

        Assert.Equal(2, response.RegionError.BucketVersionNotMatch?.Keys.Count);
    }

    [Fact]
    public void Buckets_are_limited_in_number_and_a_row_that_never_fits_gets_a_final_error()
    {
        _maxMemoryBytes = 1 << 20;

        Assert.Equal(256, Respond(Wide(300)).RegionError.BucketVersionNotMatch.Keys.Count);
        Assert.NotNull(Respond(Wide(1000)).RegionError.RaftEntryTooLarge);

        // Each row has the square of the size.
        static Request Wide(int size) =>
            Project(
                Scan(false, (0, Rows)),
                Apply(ScalarFuncSig.Replace, new string('a', size), "a", new string('b', size))
            );
    }

    [Fact]
    public void Lock_fails_the_request_or_ends_a_long_page_unless_it_is_resolved()
    {
        _rows.Lock(Key(2000), 15);
        var request = Scan(false, (0, Rows));

        Assert.All([request, Scan(false, (2000, 2001))], r =>
            Assert.True(Respond(r) is { Locked.LockVersion: 15, Data.IsEmpty: true })
        );
        request.PagingSize = Rows;
        Assert.Equal(Key(2000), Respond(request).Range.End.ToStringUtf8());
        request.Context.ResolvedLocks.Add(15);
        Assert.Equal(Rows, IdsOf(Respond(request)).Count());
    }

    [Fact]
    public void Slow_scan_returns_a_page_before_its_deadline()
    {
        _time.StepMillis = 100;
        var request = Scan(false, (0, Rows));
        Assert.NotNull(Respond(request, deadline: _clock.Now + TimeSpan.FromSeconds(50)).RegionError);

        request.PagingSize = Rows;
        var page = Respond(request, deadline: _clock.Now + TimeSpan.FromSeconds(50));
        Assert.Equal(Enumerable.Range(0, 1024), IdsOf(page));
        Assert.Equal(Key(1024), page.Range.End.ToStringUtf8());
    }

    [Fact]
    public void Scan_fails_at_its_deadline_below_the_safe_point_and_without_memory()
    {
        var request = Scan(false, (0, Rows));

        Assert.NotNull(Respond(request, deadline: _clock.Now + TimeSpan.FromMilliseconds(50)).RegionError);
        Assert.InRange(_slices, 2, 10);
        Assert.Contains("safe point", Respond(request, safePoint: 21).OtherError);
        _freeBytes = 10_000;
        Assert.True(Respond(request) is { RegionError.ServerIsBusy: not null, Data.IsEmpty: true });
    }

    [Fact]
    public void Ranges_must_be_within_the_region_and_wait_for_commits_between_their_bounds()
    {
        var read = Create(Scan(false, (10, 20), (30, 40)), TimeSpan.MaxValue);

        Assert.Null(read.CheckKeys(new Region { StartKey = RegionKey(10), EndKey = RegionKey(40) }));
        Assert.NotNull(read.CheckKeys(new Region { StartKey = RegionKey(11) }));
        Assert.NotNull(read.CheckKeys(new Region { EndKey = RegionKey(39) }));
        Assert.Equal([10, 39], new[] { 9, 10, 39, 40 }.Where(id => read.MayReadAny(new([RegionKey(id)]))));
    }

    [Fact]
    public void Plan_gets_the_time_of_the_store()
    {
        var sysdate = new Expr
        {
            Tp = ExprType.ScalarFunc,
            Sig = ScalarFuncSig.SysDateWithoutFsp,
            FieldType = new() { Tp = (int)ColumnType.DateTime },
        };
        var request = Project(Scan(isDescending: false, (0, 1)), sysdate);

        var row = SelectResponse.Parser.ParseFrom(Respond(request).Data).Chunks[0].RowsData;

        var time = SqlTime.Unpack(new ByteReader(row.Memory[1..]).ReadBigEndian(), SqlType.Of(sysdate.FieldType));
        Assert.Equal("2025-12-31 23:30:15", time.ToString());
    }

    [Fact]
    public void Equal_requests_at_the_same_time_get_different_uuids()
    {
        _time.StepMillis = 0;
        var request = Project(Scan(isDescending: false, (0, 1)), Apply(ScalarFuncSig.Uuid));

        Assert.NotEqual(Respond(request).Data, Respond(request).Data);
    }

    [Fact]
    public void Compiled_pattern_needs_memory()
    {
        _freeBytes = 100_000;

        Assert.Null(Respond(Match(rows: 1, "a", "b")).RegionError);
        Assert.NotNull(Respond(Match(rows: 1, "a", "b{1000}c{1000}d{1000}")).RegionError?.ServerIsBusy);
    }

    [Fact]
    public void Slice_can_end_after_each_costly_row()
    {
        _time.StepMillis = 10;

        Respond(Match(rows: 10, new string('a', 1000), "(a?){200}b"));

        Assert.InRange(_slices, 10, 15);
    }

    [Fact]
    public void Uuid_depends_on_the_random_numbers_that_are_passed_in()
    {
        var request = Project(Scan(isDescending: false, (0, 1)), Apply(ScalarFuncSig.Uuid));

        var first = Respond(request).Data;
        var second = Respond(request).Data;
        _random = new Random(1);

        Assert.NotEqual(first, second);
        Assert.Equal(first, Respond(request).Data);
    }

    [Fact]
    public void Costly_row_ends_at_its_deadline_or_when_its_call_is_canceled()
    {
        var request = Match(rows: 1, new string('a', 100_000), "(a?){1000}b");
        var soon = TimeSpan.FromMilliseconds(20);

        Assert.NotNull(Respond(request, deadline: _clock.Now + soon).RegionError);
        _canceledAt = _clock.Now + soon;
        Assert.NotNull(Respond(request).RegionError);

        Assert.Equal(2, _slices);
        Assert.InRange(_clock.Now, 2 * soon, 3 * soon);
    }

    [Fact]
    public void Large_row_waits_for_a_permit_which_another_keyspace_cannot_take_from_it()
    {
        _rowMemory = new RowMemory(totalBytes: 3 << 20, readers: 8);
        var small = Match(rows: 1, "a", "b");
        var large = Match(rows: 1, "a", new string('b', 2000));
        var tooLarge = Match(rows: 1, "a", new string('b', 3500));

        Assert.True(_rowMemory.WaitFor(_rowMemory.Request(new KeyspaceId(1)), TimeSpan.Zero));
        Assert.False(_rowMemory.WaitFor(_rowMemory.Request(new KeyspaceId(1)), TimeSpan.Zero));
        Assert.NotEmpty(Respond(large).Data);
        Assert.Contains("the limit is 1 MiB", Respond(tooLarge).OtherError);

        var last = _rowMemory.Request(new KeyspaceId(2));
        Assert.True(_rowMemory.WaitFor(last, TimeSpan.Zero));
        Assert.NotEmpty(Respond(small).Data);
        Assert.NotNull(Respond(large, deadline: _clock.Now + TimeSpan.FromMilliseconds(10)).RegionError);
        _rowMemory.Release(last);
        Assert.NotEmpty(Respond(large).Data);
    }

    [Fact]
    public void Permits_are_granted_in_order_and_data_outside_keyspaces_may_use_all()
    {
        var memory = new RowMemory(totalBytes: 3 << 20, readers: 8);
        KeyspaceId?[] keyspaces = [null, null, new KeyspaceId(1), new KeyspaceId(2)];
        var permits = Array.ConvertAll(keyspaces, memory.Request);

        memory.Release(permits[0]);
        permits[0] = memory.Request(null);

        Assert.Equal([false, true, true, false], permits.Select(permit => memory.WaitFor(permit, TimeSpan.Zero)));
    }

    [Fact]
    public void Computed_groups_do_not_raise_the_work_limit_of_a_row()
    {
        var request = Scan(isDescending: false, (0, 1));
        var plan = DAGRequest.Parser.ParseFrom(request.Data);
        var megabyte = Apply(ScalarFuncSig.Replace, new string('a', 1000), "a", new string('a', 1000));
        plan.Executors.Add(new Executor { Aggregation = new() { GroupBy = { megabyte } } });
        request.Data = plan.ToByteString();
        var costly = Apply(ScalarFuncSig.RegexpSubstrSig, "(a?){1000}b");
        costly.Children.Insert(0, megabyte);

        Assert.Matches(@"the limit is 6\d{7} steps", Respond(Project(request, costly)).OtherError);
    }

    [Fact]
    public void Large_plan_does_not_shorten_a_page()
    {
        var concat = Apply(ScalarFuncSig.Concat, [.. Enumerable.Repeat("", 40_000)]);
        var request = Project(Scan(isDescending: false, (0, 5)), concat);
        request.PagingSize = 3;

        Assert.Equal(Key(3), Respond(request).Range.End.ToStringUtf8());
    }

    private static Request Match(int rows, string text, string pattern) =>
        Project(Scan(isDescending: false, (0, rows)), Apply(ScalarFuncSig.RegexpSubstrSig, text, pattern));

    private static Expr Apply(ScalarFuncSig function, params string[] arguments)
    {
        var type = new FieldType { Tp = (int)ColumnType.VarChar };
        var call = new Expr
        {
            Tp = ExprType.ScalarFunc,
            Sig = function,
            FieldType = type,
        };
        foreach (var text in arguments)
            call.Children.Add(
                new Expr
                {
                    Tp = ExprType.String,
                    Val = ByteString.CopyFromUtf8(text),
                    FieldType = type,
                }
            );
        return call;
    }

    private static Request Project(Request request, Expr value)
    {
        var plan = DAGRequest.Parser.ParseFrom(request.Data);
        plan.Executors.Add(new Executor { Projection = new() { Exprs = { value } } });
        request.Data = plan.ToByteString();
        return request;
    }

    private static string Key(int id) => $"{Table}{id:00000000}";

    private static ByteString RegionKey(int id) => ByteString.CopyFrom(MvccRows.Key(Key(id)));

    private static Request Scan(bool isDescending, params (int Start, int End)[] ranges)
    {
        var scan = new TableScan
        {
            Desc = isDescending,
            Columns =
            {
                new ColumnInfo { Tp = 8, PkHandle = true },
            },
        };
        var plan = new DAGRequest { Executors = { new Executor { TblScan = scan } }, OutputOffsets = { 0 } };
        var request = new Request
        {
            Context = new Context(),
            Tp = CoprocessorHandler.DagType,
            StartTs = 20,
            Data = plan.ToByteString(),
        };
        foreach (var (start, end) in ranges)
            request.Ranges.Add([
                new() { Start = ByteString.CopyFromUtf8(Key(start)), End = ByteString.CopyFromUtf8(Key(end)) },
            ]);
        return request;
    }

    private static IEnumerable<int> IdsOf(Response response) =>
        SelectResponse
            .Parser.ParseFrom(response.Data)
            .Chunks.SelectMany(c => c.RowsData)
            .Chunk(9)
            .Select(id => int.Parse(id.AsSpan(1)));

    private ReadRequest Create(Request request, TimeSpan deadline) =>
        (ReadRequest)
            new RequestFactory(_clock, new PdTime(_clock), _random)
                .Create(
                    request,
                    deadline,
                    new RequestScope(this, APIVersion.V1, int.MaxValue, IRegionEventListener.None)
                    {
                        MaxMemoryBytes = _maxMemoryBytes,
                    }
                )
                .Request!;

    private Response Respond(Request request, TimeSpan? deadline = null, ulong safePoint = 0)
    {
        var task = new ReadTask(
            Create(request, deadline ?? TimeSpan.MaxValue),
            new Region { Id = 1, GcSafePoint = safePoint }
        );
        ((CoprocessorRead)task.Request).RowMemory = _rowMemory;
        using var snapshot = _rows.Snapshot();
        _responses.Clear();
        do
        {
            _slices++;
            ReadExecutor.Execute(task, snapshot, _clock);
        } while (task.Request.HasNextSlice);
        return Assert.IsType<Response>(Assert.Single(_responses));
    }
}
