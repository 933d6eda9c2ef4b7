using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Transactions.Raw;

/// <summary>
/// A raw put, delete or range delete. It contains the mutations in the form in which the engine stores them.
/// </summary>
/// <param name="success">The response to send when the mutations are certain to be applied.</param>
internal sealed class RawWrite(
    IRegionRequest request,
    IMessage success,
    TimeSpan deadline,
    RequestScope scope,
    IReadOnlyList<Request> mutations
) : WriteRequest(request.Context, deadline)
{
    /// <summary>The estimated size of a mutation in a log entry, in addition to its key and value.</summary>
    private const int MutationOverheadBytes = 24;

    public override IReadOnlyList<Request> Mutations { get; } = mutations;

    public override int Bytes { get; } = SizeOf(mutations);

    private static int SizeOf(IReadOnlyList<Request> mutations)
    {
        var bytes = 0;
        foreach (var mutation in mutations)
            bytes += (mutation.Put?.Key.Length ?? mutation.Delete?.Key.Length ?? 0) + (mutation.Put?.Value.Length ?? 0);
        // Do not count the overhead of a single mutation: a log entry may exceed the limit by that much.
        return bytes + (Math.Max(0, mutations.Count - 1) * MutationOverheadBytes);
    }

    public override void Succeed() => scope.Responder.Respond(success);

    public override void Fail(Error error) => scope.Responder.Respond(RequestScope.Fail(request, error));

    /// <param name="ttl">
    /// The TTL in seconds; 0 if the key does not expire. It is converted to an absolute expiry time here, before the
    /// proposal, so that all replicas store the same time.
    /// </param>
    /// <param name="now">Unix milliseconds.</param>
    public static Request Put(APIVersion mode, string cf, ByteString key, ByteString value, ulong ttl, long now) =>
        new()
        {
            CmdType = CmdType.Put,
            Put = new PutRequest
            {
                Cf = cf,
                Key = RegionKeys.FromRawRequestKey(mode, key),
                Value = UnsafeByteOperations.UnsafeWrap(
                    RawValue.Encode(mode, value.Span, RawValue.ExpiryAfter(ttl, now))
                ),
            },
        };

    public static Request Delete(APIVersion mode, string cf, ByteString key) =>
        new()
        {
            CmdType = CmdType.Delete,
            Delete = new DeleteRequest { Cf = cf, Key = RegionKeys.FromRawRequestKey(mode, key) },
        };

    public static Request DeleteRange(APIVersion mode, string cf, ByteString start, ByteString end) =>
        new()
        {
            CmdType = CmdType.DeleteRange,
            DeleteRange = new Protocol.RaftCmdpb.DeleteRangeRequest
            {
                Cf = cf,
                StartKey = RegionKeys.FromRawRequestKey(mode, start),
                EndKey = RegionKeys.FromRawRequestKey(mode, end),
            },
        };
}

internal sealed class RawCompareAndSwap(RawCASRequest request, TimeSpan deadline, RequestScope scope)
    : LatchedRequest(request.Context, deadline)
{
    private readonly ByteString[] _keys = [RegionKeys.FromRawRequestKey(scope.Mode, request.Key)];
    private ByteString? _current;
    private bool _matches;
    private long _now;

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override bool MayConflictWithBlindWrites => true;

    public override int AddedBytes => request.Delete ? 0 : request.Key.Length + request.Value.Length;

    public override void Decide(IDataSnapshot snapshot, LeaderView peer, MonotonicClock clock)
    {
        _now = clock.UnixMilliseconds;
        if (snapshot.Get(RawRequestValidator.Family(request.Cf), _keys[0].Span) is { } stored)
        {
            var value = RawValue.Decode(scope.Mode, _keys[0].Span, stored);
            _current = value.IsExpiredAt(_now) ? null : ByteString.CopyFrom(value.UserValue);
        }

        _matches = request.PreviousNotExist
            ? _current is null
            : _current is not null && _current.Equals(request.PreviousValue);
        // Without memory for the previous value, the response becomes an error, so nothing may be written.
        scope.DiscardRows();
        _matches &= scope.TryReserveRow(_current?.Length ?? 0);
    }

    public override LatchedDecision Conclude(ulong? highestReadTs)
    {
        if (!_matches)
            return new LatchedDecision.Write([], 0);
        return request.Delete
            ? new LatchedDecision.Write([RawWrite.Delete(scope.Mode, request.Cf, request.Key)], _keys[0].Length)
            : new LatchedDecision.Write(
                [RawWrite.Put(scope.Mode, request.Cf, request.Key, request.Value, request.Ttl, _now)],
                _keys[0].Length + request.Value.Length
            );
    }

    public override void Complete() =>
        scope.Respond(
            new RawCASResponse
            {
                Succeed = _matches,
                PreviousNotExist = _current is null,
                PreviousValue = _current ?? ByteString.Empty,
            }
        );

    public override void Fail(Error error) => scope.Responder.Respond(new RawCASResponse { RegionError = error });

    public override void FailRead(string reason) => scope.Responder.Respond(scope.Fail(request, reason));
}

internal sealed class RawSplit(
    SplitRegionRequest request,
    IReadOnlyList<ByteString> splitKeys,
    TimeSpan deadline,
    RequestScope scope
) : Regions.SplitRequest(request.Context, deadline)
{
    public override IReadOnlyList<ByteString> SplitKeys => splitKeys;

    public override void Succeed(IReadOnlyList<Region> regions)
    {
        var response = new SplitRegionResponse { Regions = { regions } };
        if (regions.Count == 2)
        {
#pragma warning disable CS0612 // Old clients read these.
            response.Left = regions[0];
            response.Right = regions[1];
#pragma warning restore CS0612
        }

        scope.Responder.Respond(response);
    }

    public override void Fail(Error error) => scope.Responder.Respond(new SplitRegionResponse { RegionError = error });
}
