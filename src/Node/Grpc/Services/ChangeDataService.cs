using System.Threading.Channels;
using Akka.Actor;
using Grpc.Core;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Regions.Feeds;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Serves <c>cdcpb.ChangeData</c>: connects each stream to the store's feeds.</summary>
internal sealed class ChangeDataService(ActorBridge actors) : ChangeData.ChangeDataBase
{
    public override Task EventFeed(
        IAsyncStreamReader<ChangeDataRequest> requestStream,
        IServerStreamWriter<ChangeDataEvent> responseStream,
        ServerCallContext context
    ) =>
        new Connection(actors.Feeds, StreamAuthorization.Of(context), RequestReader.Of(context)).RunAsync(
            requestStream,
            responseStream,
            context.CancellationToken
        );

    public override Task EventFeedV2(
        IAsyncStreamReader<ChangeDataRequest> requestStream,
        IServerStreamWriter<ChangeDataEvent> responseStream,
        ServerCallContext context
    )
    {
        var features = (context.RequestHeaders.GetValue("features") ?? "").Split(
            ',',
            StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries
        );
        return features.FirstOrDefault(feature => feature != "stream-multiplexing") is { } unknown
            ? throw RpcErrors.Of(StatusCode.Unimplemented, $"the feature {unknown} is unknown")
            : EventFeed(requestStream, responseStream, context);
    }

    private sealed class Connection(IActorRef feeds, StreamAuthorization? permit, RequestReader reader) : IFeedClient
    {
        private const int MaxWaitingRequests = 64;

        private static readonly Version _firstWithBatches = new(4, 0, 8);

        private readonly Channel<ChangeDataEvent> _messages = Channel.CreateUnbounded<ChangeDataEvent>();
        private readonly SemaphoreSlim _room = new(MaxWaitingRequests);
        private readonly CancellationTokenSource _aborted = new();
        private volatile bool _batchesResolved;

        public string User => permit?.Caller.Title ?? "";

        public void Send(ChangeDataEvent message) => _messages.Writer.TryWrite(message);

        public void Abort(string reason)
        {
            _messages.Writer.TryComplete(RpcErrors.Unavailable(reason));
            _ = _aborted.CancelAsync();
        }

        public async Task RunAsync(
            IAsyncStreamReader<ChangeDataRequest> requests,
            IServerStreamWriter<ChangeDataEvent> responses,
            CancellationToken cancellation
        )
        {
            feeds.Tell(new FeedMessage.Open(this));
            try
            {
                await DuplexStreaming.RunAsync(
                    cancellation,
                    token => ReadAsync(requests, token),
                    token => WriteAsync(responses, token)
                );
            }
            finally
            {
                feeds.Tell(new FeedMessage.Close(this));
            }
        }

        private async Task ReadAsync(IAsyncStreamReader<ChangeDataRequest> requests, CancellationToken cancellation)
        {
            for (var isFirst = true; await requests.MoveNext(cancellation); isFirst = false)
            {
                if (
                    isFirst
                    && Version.TryParse(
                        requests.Current.Header?.TicdcVersion.TrimStart('v').Split('-')[0],
                        out var version
                    )
                )
                    _batchesResolved = version >= _firstWithBatches;
                await _room.WaitAsync(cancellation);
                var reserved = reader.KeepRequest();
                feeds.Tell(
                    new FeedMessage.Request(
                        this,
                        requests.Current,
                        () => Release(reserved),
                        Authorize(requests.Current)
                    )
                );
            }
        }

        private void Release(long reservedBytes)
        {
            reader.Account.Memory.Release(reservedBytes);
            _room.Release();
        }

        private string? Authorize(ChangeDataRequest request) =>
            request is { WindowUpdate: null, Deregister: null, NotifyTxnStatus: null }
                ? permit?.Require(rules =>
                    RequestKeyspaceFinder.OfRegionKeys(request.StartKey, request.EndKey, rules.HasKeyspaces)
                        is { } keyspace
                        ? new Permission(AccessLevel.Read, keyspace)
                        : new Permission(AccessLevel.Admin)
                )
                : null;

        private async Task WriteAsync(IServerStreamWriter<ChangeDataEvent> responses, CancellationToken cancellation)
        {
            await foreach (var message in _messages.Reader.ReadAllAsync(cancellation))
            {
                cancellation.ThrowIfCancellationRequested();
                // A client that doesn't read must not keep a message in memory after its stream was aborted.
                foreach (var part in _batchesResolved ? BatchResolved(message) : [message])
                    await responses.WriteAsync(part, _aborted.Token);
                feeds.Tell(new FeedMessage.Sent(this));
            }
        }

        /// <summary>
        /// Moves resolved timestamps to messages of their own, after the rows that they cover and before the next
        /// error.
        /// </summary>
        private static IEnumerable<ChangeDataEvent> BatchResolved(ChangeDataEvent message)
        {
            for (var from = 0; from < message.Events.Count; )
            {
                var run = message.Events.Skip(from).TakeWhile((e, i) => i == 0 || e.Error is null).ToList();
                from += run.Count;
                if (run.Exists(e => e.ResolvedTs == 0))
                    yield return new ChangeDataEvent { Events = { run.Where(e => e.ResolvedTs == 0) } };
                foreach (
                    var same in run.Where(e => e.ResolvedTs != 0)
                        .GroupBy(e => (e.ResolvedTs, e.RequestId), e => e.RegionId)
                        .OrderBy(g => g.Key)
                )
                {
                    var resolved = new ResolvedTs
                    {
                        Ts = same.Key.ResolvedTs,
                        RequestId = same.Key.RequestId,
                        Regions = { same },
                    };
                    yield return new ChangeDataEvent { ResolvedTs = resolved };
                }
            }
        }
    }
}
