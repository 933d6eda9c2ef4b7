using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

internal sealed class KvGet(GetRequest request, TimeSpan deadline, RequestScope scope)
    : SnapshotRead(request, request.Version, deadline, scope, request.NeedCommitTs)
{
    private readonly ByteString _key = RegionKeys.FromTxnKey(request.Key);

    public override bool IsScan => false;

    public override bool CanRunInline => true;

    public override ulong FenceTs => ReadTs == ulong.MaxValue ? request.FenceTs : ReadTs;

    public override bool MapsKeys => request.Mapping is not null;

    public override ByteString PickKey(Random random) => _key;

    public override bool MayReadAny(SortedKeys keys) => keys.Contains(_key);

    public override Error? CheckKeys(Region region) => CheckKey(region, _key);

    protected override void Read(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        using var reader = new MvccReader(snapshot) { Bounds = (_key, _key), HasNoLocks = peer.HasNoLocks };
        var row = reader.Read(_key.Span, View);
        var response = row switch
        {
            { Error: { } error } => new GetResponse { Error = error },
            { Value: { } value } => new GetResponse
            {
                Value = value,
                CommitTs = request.NeedCommitTs ? row.CommitTs : 0,
            },
            _ => new GetResponse { NotFound = true },
        };
        if (row.Value is not null && request.Mapping is { } mapping)
        {
            using var others = new MvccReader(snapshot) { HasNoLocks = peer.HasNoLocks };
            var roomBytes = Scope.MaxResponseBytes - response.CalculateSize();
            var mapper = new MappedReader(mapping, others, View, peer.Region, PendingCommits, roomBytes);
            if (mapper.Read(request.Key, row.Value) is { } mapped)
                response.MappedValue = mapped;
        }

        Scope.Respond(response);
    }
}

internal sealed class KvBatchGet(BatchGetRequest request, TimeSpan deadline, RequestScope scope)
    : SnapshotRead(request, request.Version, deadline, scope, request.NeedCommitTs)
{
    private const int MaxInlineKeys = 32;

    private readonly ByteString[] _keys = [.. request.Keys.Select(RegionKeys.FromTxnKey)];

    public override bool IsScan => _keys.Length > ManyKeys;

    public override bool CanRunInline => _keys.Length <= MaxInlineKeys;

    public override ByteString? PickKey(Random random) => _keys.Length == 0 ? null : _keys[random.Next(_keys.Length)];

    public override bool MayReadAny(SortedKeys keys) => IsScan || Array.Exists(_keys, keys.Contains);

    public override Error? CheckKeys(Region region) => CheckKeys(region, _keys);

    protected override void Read(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        Scope.DiscardRows();
        var response = new BatchGetResponse();
        var pairs = new BatchGetCollector(response.Pairs, Scope.MaxResponseBytes);
        using var reader = new MvccReader(snapshot) { HasNoLocks = peer.HasNoLocks };
        var bytes = 0L;
        for (var i = 0; i < _keys.Length; i++)
        {
            if (IsInline && bytes > InlineReads.MaxBytes)
                throw new ReadDeadlineException();
            var key = request.Keys[i];
            var pair = pairs.SkipsReads
                ? BatchGetCollector.Omitted(key)
                : PairOf(key, reader.Read(_keys[i].Span, View));
            bytes += pair?.Value.Length ?? 0;
            if (pair is not null && !Scope.TryReserveRow(pairs.Add(pair)))
                break;
        }

        Scope.Respond(response);
    }

    private KvPair? PairOf(ByteString key, MvccGetResult row) =>
        row switch
        {
            { Error: { } error } => new KvPair { Key = key, Error = error },
            { Value: { } value } => new KvPair
            {
                Key = key,
                Value = value,
                CommitTs = request.NeedCommitTs ? row.CommitTs : 0,
            },
            _ => null,
        };
}
