using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;
using TiKvActors.Regions.Transactions.Commands;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Tests that every read whose response grows with the data reserves memory for it.</summary>
public sealed class ResponseMemoryTests : IDisposable
{
    private const int Rows = 50;
    private const int ValueBytes = 10_000;

    private static readonly ByteString[] _keys =
    [
        .. Enumerable.Range(0, Rows).Select(i => ByteString.CopyFromUtf8($"key{i:D2}")),
    ];

    private static readonly ByteString _unlocked = ByteString.CopyFromUtf8("unlocked");

    private static readonly Dictionary<string, Func<IRegionRequest>> _reads = new()
    {
        ["get"] = () => new GetRequest { Key = _keys[0], Version = 1000 },
        ["batch get"] = () => new BatchGetRequest { Keys = { _keys }, Version = 1000 },
        ["batch get of one key"] = () =>
            new BatchGetRequest { Keys = { Enumerable.Repeat(_keys[0], Rows) }, Version = 1000 },
        ["secondary locks"] = () => new CheckSecondaryLocksRequest { Keys = { _keys }, StartVersion = 2000 },
        ["pessimistic lock"] = () => LockRequest(_unlocked),
        ["pessimistic lock of locked keys"] = () => LockRequest(_keys),
        ["prewrite of locked keys"] = () =>
            new PrewriteRequest
            {
                Mutations = { _keys.Select(key => new Mutation { Op = Op.Del, Key = key }) },
                PrimaryLock = _keys[0],
                StartVersion = 1000,
            },
        ["status with secondaries"] = () =>
            new CheckTxnStatusRequest { PrimaryKey = ByteString.CopyFromUtf8("with secondaries"), LockTs = 3000 },
        ["compare-and-swap"] = () =>
            new RawCASRequest
            {
                Key = ByteString.CopyFrom([.. MvccRows.Key("unlocked"), .. BitConverter.GetBytes(~10ul).Reverse()]),
                PreviousValue = ByteString.CopyFromUtf8(new string('v', ValueBytes)),
                Value = _unlocked,
            },
        ["versions with secondaries"] = () =>
            new MvccGetByKeyRequest { Key = ByteString.CopyFromUtf8("with secondaries") },
        ["scan"] = () => new ScanRequest { Limit = Rows, Version = 1000 },
        ["scan of locks"] = () => new ScanLockRequest { MaxVersion = 5000 },
        ["versions"] = () => new MvccGetByKeyRequest { Key = _keys[0] },
        // In API mode v1, the long values of transactions are also raw rows.
        ["raw scan"] = () => new RawScanRequest { Limit = Rows },
        ["raw batch scan"] = () => new RawBatchScanRequest { Ranges = { new KeyRange() }, EachLimit = Rows },
    };

    private readonly MvccRows _rows = new();
    private readonly MonotonicClock _clock = new(TimeProvider.System);

    public ResponseMemoryTests()
    {
        _rows.Put("unlocked", 10, 11, new string('v', ValueBytes));
        _rows.Lock("with secondaries", 3000, secondaries: 200);
        foreach (var key in _keys)
        {
            _rows.Put(key.ToStringUtf8(), 10, 11, new string('v', ValueBytes));
            _rows.Lock(key.ToStringUtf8(), 2000);
        }
    }

    public static TheoryData<string> Reads => [.. _reads.Keys];

    public void Dispose() => _rows.Dispose();

    [Theory, MemberData(nameof(Reads))]
    public void Read_reserves_its_response_or_is_refused_as_busy(string read)
    {
        var ample = Respond(_reads[read](), long.MaxValue);
        Assert.Null(ample.Response.RegionError);
        Assert.True(ample.Reserved + 4096 >= ample.Response.CalculateSize());

        var refused = Respond(_reads[read](), ample.Reserved / 2).Response;
        Assert.NotNull(refused.RegionError?.ServerIsBusy);
        Assert.InRange(refused.CalculateSize(), 1, 500);
    }

    [Theory, MemberData(nameof(Reads))]
    public void Read_that_can_never_fit_gets_a_final_error_that_names_the_limit(string read)
    {
        var error = Respond(_reads[read](), long.MaxValue, maxMemoryBytes: 5000).Response.RegionError;

        Assert.NotNull(error?.RaftEntryTooLarge);
        Assert.Contains("tikv.gateway.max-responses-size", error.Message);
    }

    [Fact]
    public void Scan_of_client_go_returns_all_keys_and_errors_for_values_that_do_not_fit()
    {
        var request = new ScanRequest
        {
            Context = new() { RequestSource = "leader_internal_ddl" },
            Limit = Rows,
            Version = 1000,
        };

        var response = (ScanResponse)Respond(request, long.MaxValue, maxMemoryBytes: 10 * ValueBytes).Response;

        Assert.Equal(_keys, response.Pairs.Select(pair => pair.Key));
        Assert.All(response.Pairs.Take(5), pair => Assert.Equal(ValueBytes, pair.Value.Length));
        Assert.All(response.Pairs.Skip(5), pair => Assert.NotNull(pair.Error));
    }

    [Fact]
    public void Pessimistic_lock_that_meets_a_lock_reserves_no_values() =>
        Assert.Equal(0, Respond(LockRequest(_unlocked, _keys[0]), long.MaxValue).Reserved);

    [Fact]
    public void Pessimistic_lock_that_repeats_a_key_runs_as_a_scan()
    {
        var request = LockRequest([.. Enumerable.Repeat(_unlocked, 2000)]);
        var scope = new RequestScope(new Responder(0), APIVersion.V1, int.MaxValue, IRegionEventListener.None);

        var command = new TxnRequest(request, new PessimisticLock(request), TimeSpan.MaxValue, scope);

        Assert.Equal((false, true), (command.CanRunInline, command.IsScan));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Routed_swap_without_memory_is_refused_unless_it_has_written(bool hasWritten)
    {
        var responder = new Responder(freeBytes: 0);
        var scope = new RequestScope(responder, APIVersion.V1, int.MaxValue, IRegionEventListener.None);
        var value = ByteString.CopyFrom(new byte[ValueBytes]);

        scope.Respond(new RawCASResponse { Succeed = hasWritten, PreviousValue = value });

        Assert.Equal(hasWritten, responder.Responses is [RawCASResponse { RegionError: null }]);
    }

    [Fact]
    public void Full_batch_get_stops_reading_values()
    {
        var request = new BatchGetRequest { Keys = { Enumerable.Repeat(_unlocked, 20_000) }, Version = 1000 };
        var before = GC.GetAllocatedBytesForCurrentThread();

        var response = (BatchGetResponse)Respond(request, long.MaxValue, maxResponseBytes: 2 << 20).Response;

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 50 << 20);
        Assert.Equal(request.Keys.Count, response.Pairs.Count);
    }

    [Fact]
    public void Small_read_needs_no_reservation() =>
        Assert.Null(
            Respond(
                new ScanRequest
                {
                    Limit = 10,
                    Version = 1000,
                    KeyOnly = true,
                },
                freeBytes: 0
            ).Response.RegionError
        );

    private static PessimisticLockRequest LockRequest(params ByteString[] keys) =>
        new()
        {
            Mutations = { keys.Select(key => new Mutation { Op = Op.PessimisticLock, Key = key }) },
            PrimaryLock = keys[0],
            StartVersion = 1000,
            ForUpdateTs = 1000,
            ReturnValues = true,
            WaitTimeout = -1,
        };

    private (IRegionResponse Response, long Reserved) Respond(
        IRegionRequest request,
        long freeBytes,
        long maxMemoryBytes = long.MaxValue,
        int maxResponseBytes = int.MaxValue
    )
    {
        request.Context ??= new Context { ApiVersion = APIVersion.V1 };
        var responder = new Responder(freeBytes);
        var scope = new RequestScope(responder, APIVersion.V1, maxResponseBytes, IRegionEventListener.None)
        {
            MaxMemoryBytes = maxMemoryBytes,
        };
        var (read, _) = new RequestFactory(_clock, new PdTime(_clock), Random.Shared).Create(
            request,
            TimeSpan.MaxValue,
            scope
        );
        using var snapshot = _rows.Snapshot();
        if (read is LatchedRequest command)
        {
            command.Decide(snapshot, new LeaderView(new Region()), _clock);
            var write = (LatchedDecision.Write)command.Conclude(highestReadTs: null);
            command.Complete();
            Assert.True(write.Bytes == 0 || responder.Responses is [IRegionResponse { RegionError: null }]);
        }
        else
        {
            ((ReadRequest)read!).ExecuteAllSlices(snapshot, new Region(), _clock);
        }

        return ((IRegionResponse)Assert.Single(responder.Responses), responder.Reserved);
    }

    private sealed class Responder(long freeBytes) : IResponder
    {
        public List<IMessage> Responses { get; } = [];

        public long Reserved { get; private set; }

        public void Respond(IMessage response) => Responses.Add(response);

        public bool TryReserve(long bytes) => (Reserved += bytes) <= freeBytes;
    }
}
