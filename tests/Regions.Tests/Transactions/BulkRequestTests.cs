using System.Buffers;
using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;

namespace TiKvActors.Regions.Tests.Transactions;

public sealed class BulkRequestTests
{
    private static readonly RowSpace _raw = new() { Kind = KeyKind.Raw, Prefix = Bytes("r\0\0\0") };
    private static readonly RowSpace _transactional = new() { Kind = KeyKind.Transactional };

    private readonly MonotonicClock _clock = new(TimeProvider.System);
    private readonly Responder _responder = new();

    [Fact]
    public void Malformed_export_is_refused()
    {
        var valid = new ExportRowsRequest
        {
            Space = _transactional,
            StartKey = Bytes("a"),
            EndKey = Bytes("b"),
            Version = 1,
        };
        Assert.Null(Refusal(valid));
        Assert.Contains("v1ttl", Refusal(valid, APIVersion.V1Ttl));
        Assert.Contains("raw or transactional", Refusal(new ExportRowsRequest()));
        Assert.Contains("is empty", Refusal(new ExportRowsRequest(valid) { EndKey = Bytes("a") }));
        Assert.Contains("another kind", Refusal(new ExportRowsRequest(valid) { EndKey = ByteString.Empty }));
        Assert.Contains("another kind", Refusal(new ExportRowsRequest(valid) { Space = _raw }));
        Assert.Contains("at a timestamp", Refusal(new ExportRowsRequest(valid) { Version = 0 }));
        Assert.Contains("at a timestamp", Refusal(new ExportRowsRequest(valid) { SnapshotId = 1 }));
        Assert.Contains(
            "stale read",
            Refusal(new ExportRowsRequest(valid) { Context = new Context { StaleRead = true } })
        );
    }

    [Theory]
    [InlineData(0)]
    [InlineData(0xFF)]
    [InlineData(0xFFFF)]
    public void Export_may_reach_the_end_of_its_keyspace_but_no_further(uint id)
    {
        var keys = new RawKeySpace(APIVersion.V2, new KeyspaceId(id));
        var start = keys.ToRequestStart([]);
        var end = keys.ToRequestEnd([]);
        var request = new ExportRowsRequest
        {
            Space = new RowSpace(_raw) { Prefix = start },
            StartKey = start,
            EndKey = end,
        };
        Assert.Null(Refusal(request));
        Assert.NotNull(Refusal(new ExportRowsRequest(request) { EndKey = ByteString.CopyFrom([.. end, 1]) }));
    }

    [Fact]
    public void Malformed_import_is_refused()
    {
        var valid = new ImportRowsRequest
        {
            Space = _raw,
            ImportId = 1,
            CommitTs = 2,
            Rows = Row("k", validUntil: 9),
        };
        Assert.Null(Refusal(valid));
        Assert.Contains("raw or transactional", Refusal(new ImportRowsRequest()));
        Assert.Contains("cannot expire", Refusal(valid, APIVersion.V1));
        Assert.Contains("cannot expire", Refusal(new ImportRowsRequest(valid) { Space = _transactional }));
        Assert.Contains(
            "key mode",
            Refusal(new ImportRowsRequest(valid) { Space = _transactional, Rows = Row("r\0\0\0k") })
        );
        Assert.Contains(
            "column family",
            Refusal(new ImportRowsRequest(valid) { Space = new RowSpace(_raw) { Cf = "lock" } })
        );
        Assert.Contains("commit timestamp", Refusal(new ImportRowsRequest(valid) { CommitTs = 1 }));
        Assert.Contains(
            "truncated",
            Refusal(new ImportRowsRequest(valid) { Rows = ByteString.CopyFrom(valid.Rows.Span[..^1]) })
        );
        Assert.Contains("key is empty", Refusal(new ImportRowsRequest(valid) { Rows = Row("") }));
        Assert.Contains(
            "key size",
            Refusal(new ImportRowsRequest(valid) { Rows = Row(new string('k', RequestLimits.MaxKeyBytes + 1)) })
        );
        Assert.NotNull(Refusal(new ImportRowsRequest(valid) { CommitTs = long.MaxValue }));
    }

    [Theory]
    [InlineData("bc", true)]
    [InlineData("ab", false)]
    [InlineData("bd", false)]
    [InlineData("bzc", false)]
    public void Import_writes_only_within_its_region(string keys, bool isAccepted)
    {
        var rows = ByteString.CopyFrom(keys.SelectMany(key => Row($"{key}")).ToArray());
        var (request, _) = Create(
            new ImportRowsRequest
            {
                Space = _transactional,
                ImportId = 1,
                CommitTs = 2,
                Rows = rows,
            },
            APIVersion.V2
        );
        var region = new Region
        {
            StartKey = RegionKeys.FromTxnKey(Bytes("b")),
            EndKey = RegionKeys.FromTxnKey(Bytes("d")),
        };
        Assert.Equal(isAccepted, request is not null && request.CheckKeys(region) is null);
    }

    [Fact]
    public void Malformed_fence_is_refused()
    {
        Assert.Null(
            Refusal(
                new FenceRegionRequest
                {
                    Kind = KeyKind.Raw,
                    Fence = new Fence { ImportId = 1 },
                }
            )
        );
        Fence?[] malformed =
        [
            null,
            new(),
            new() { ImportId = 1, Change = (Fence.Types.Change)3 },
            new() { ImportId = long.MaxValue },
        ];
        Assert.All(malformed, fence =>
            Assert.NotNull(Refusal(new FenceRegionRequest { Kind = KeyKind.Raw, Fence = fence }))
        );
    }

    [Fact]
    public void Old_read_on_a_leader_fails_if_the_appliers_have_discarded_the_rows_already()
    {
        var closed = new Region
        {
            Id = 1,
            RegionEpoch = new RegionEpoch(),
            ImportId = 9,
            IsImporting = true,
        };
        var (discarded, _) = ImportFence.Apply(closed, new Fence { ImportId = 9, Change = Fence.Types.Change.Discard });
        var stored = DataState.Empty with { Regions = DataState.Empty.Regions.Add(1, new() { Region = discarded }) };
        var read = (ReadRequest)Create(new GetRequest { Key = Bytes("k"), Version = 8 }, APIVersion.V1).Request!;
        Assert.Null(read.CheckOpen(closed));

        read.Execute(new DataStateSnapshot(stored), new PeerView(closed), _clock);

        Assert.NotNull(Assert.IsType<GetResponse>(_responder.Response).Error);
    }

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);

    private static ByteString Row(string key, long validUntil = 0) =>
        ByteString.CopyFrom(
            PackedRow.Write(new ArrayBufferWriter<byte>(), Encoding.UTF8.GetBytes(key), "value"u8, validUntil).Bytes
        );

    private string? Refusal(IRegionRequest request, APIVersion mode = APIVersion.V2) => Create(request, mode).Refusal;

    private (RegionRequest? Request, string? Refusal) Create(IRegionRequest request, APIVersion mode)
    {
        var time = new PdTime(_clock);
        time.Learn(_clock.UnixMilliseconds);
        request.Context ??= new Context();
        var scope = new RequestScope(_responder, mode, int.MaxValue, IRegionEventListener.None);
        return new RequestFactory(_clock, time, Random.Shared).Create(request, TimeSpan.MaxValue, scope);
    }

    private sealed class Responder : IResponder
    {
        public IMessage? Response { get; private set; }

        public void Respond(IMessage response) => Response = response;
    }
}
