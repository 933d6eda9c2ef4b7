using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;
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

    private static readonly Dictionary<string, Func<IRegionRequest>> _reads = new()
    {
        ["get"] = () => new GetRequest { Key = _keys[0], Version = 1000 },
        ["batch get"] = () => new BatchGetRequest { Keys = { _keys }, Version = 1000 },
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

    private (IRegionResponse Response, long Reserved) Respond(IRegionRequest request, long freeBytes)
    {
        request.Context = new Context { ApiVersion = APIVersion.V1 };
        var responder = new Responder(freeBytes);
        var scope = new RequestScope(responder, APIVersion.V1, int.MaxValue, IRegionEventListener.None);
        var (read, _) = new RequestFactory(_clock, new PdTime(_clock), Random.Shared).Create(
            request,
            TimeSpan.MaxValue,
            scope
        );
        using var snapshot = _rows.Snapshot();
        ((ReadRequest)read!).Execute(snapshot, new Region(), _clock);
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
