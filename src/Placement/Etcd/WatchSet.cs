using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.Mvccpb;
using static TiKvActors.Protocol.Etcdserverpb.WatchCreateRequest.Types;

namespace TiKvActors.Placement.Etcd;

/// <summary>
/// The watches of one stream, on the node to which the client is connected. Each poll names the revision that each
/// watch needs next. So no event is lost or repeated if a poll gets no response, or if PD moves.
/// </summary>
/// <param name="streamId">A random number other than 0.</param>
internal sealed class WatchSet(long streamId)
{
    public const int MaxWatches = 1000;

    /// <summary>The id in a response that is not for one watch.</summary>
    private const long NoWatch = -1;

    /// <summary>The maximum size of all watches together, which keeps polls small.</summary>
    private const int MaxBytes = 256 << 10;

    private static readonly TimeSpan _progressInterval = TimeSpan.FromSeconds(10);

    /// <summary>The start revision of each watch is the first one that it has not seen.</summary>
    private readonly SortedDictionary<long, WatchCreateRequest> _watches = [];
    private long _nextId;
    private bool _owesProgress;
    private TimeSpan _nextProgress = _progressInterval;

    public bool NeedsPoll => _watches.Count > 0 || _owesProgress;

    public static bool Wants(WatchCreateRequest watch, Event change) =>
        change.Kv.ModRevision >= watch.StartRevision
        && new KeyInterval(watch.Key, watch.RangeEnd).Contains(change.Kv.Key)
        && !watch.Filters.Contains(change.Type == Event.Types.EventType.Put ? FilterType.Noput : FilterType.Nodelete);

    /// <summary>Handles a client's request. The responses to earlier polls must not be delivered afterwards.</summary>
    /// <param name="header">The current revision, read after the request arrived.</param>
    /// <returns>Null if there is nothing to send now.</returns>
    public WatchResponse? Handle(WatchRequest request, ResponseHeader header)
    {
        _owesProgress |= request.ProgressRequest is not null;
        if (request.CreateRequest is { } create)
            return Create(create.Clone(), header);
        return request.CancelRequest is { WatchId: var id } && _watches.Remove(id)
            ? new WatchResponse
            {
                Header = header,
                WatchId = id,
                Canceled = true,
            }
            : null;
    }

    public EtcdRequest NextPoll() =>
        new()
        {
            Poll = new EtcdPoll
            {
                WaitId = _owesProgress ? 0 : streamId,
                Watches = { _watches.Values.Select(w => w.Clone()) },
            },
        };

    /// <summary>Advances the watches by the response to a poll, and returns the responses for the client.</summary>
    /// <param name="age">How long the stream has been open.</param>
    public List<WatchResponse> Deliver(EtcdResponse reply, TimeSpan age)
    {
        var found = reply.Events;
        var header = reply.Header;
        var responses = new List<WatchResponse>();
        foreach (var id in found.CompactedWatchIds)
        {
            _watches.Remove(id);
            responses.Add(
                new WatchResponse
                {
                    Header = header,
                    WatchId = id,
                    Canceled = true,
                    CompactRevision = found.CompactRevision,
                }
            );
        }

        // A response without events promises that the client has all events up to its revision, and the client resumes
        // there.
        var isCurrent = found.ThroughRevision == header.Revision;
        var reportsProgress = isCurrent && age >= _nextProgress;
        if (reportsProgress)
            _nextProgress = age + _progressInterval;
        foreach (var (id, watch) in _watches.Where(w => w.Value.StartRevision <= found.ThroughRevision + 1))
        {
            var events = found
                .Events.Where(e => Wants(watch, e))
                .Select(e => watch.PrevKv ? e : new Event { Type = e.Type, Kv = e.Kv });
            var response = new WatchResponse
            {
                Header = header,
                WatchId = id,
                Events = { events },
            };
            if (response.Events.Count > 0 || (reportsProgress && watch.ProgressNotify))
                responses.Add(response);
            watch.StartRevision = found.ThroughRevision + 1;
        }

        if (_owesProgress && isCurrent)
        {
            _owesProgress = false;
            responses.Add(new WatchResponse { Header = header, WatchId = NoWatch });
        }

        return responses;
    }

    private WatchResponse Create(WatchCreateRequest watch, ResponseHeader header)
    {
        // Keys are never empty, so etcd treats an empty key as the smallest one.
        if (watch.Key.IsEmpty)
            watch.Key = ByteString.CopyFrom(0);
        if (RefusalReason(watch) is { } reason)
            return new WatchResponse
            {
                Header = header,
                WatchId = NoWatch,
                Created = true,
                Canceled = true,
                CancelReason = reason,
            };
        if (watch.WatchId == 0)
        {
            while (_watches.ContainsKey(_nextId))
                _nextId++;
            watch.WatchId = _nextId++;
        }

        if (watch.StartRevision == 0)
            watch.StartRevision = header.Revision + 1;
        _watches.Add(watch.WatchId, watch);
        return new WatchResponse
        {
            Header = header,
            WatchId = watch.WatchId,
            Created = true,
        };
    }

    private string? RefusalReason(WatchCreateRequest watch)
    {
        if (new KeyInterval(watch.Key, watch.RangeEnd).IsEmpty)
            return "the watch's range is empty";
        if (watch.WatchId != 0 && _watches.ContainsKey(watch.WatchId))
            return $"the stream already has a watch with id {watch.WatchId}";
        return
            _watches.Count == MaxWatches || _watches.Values.Append(watch).Sum(w => (long)w.CalculateSize()) > MaxBytes
            ? $"a stream can have {MaxWatches} watches, with {MaxBytes >> 10} KiB of keys in total"
            : null;
    }
}
