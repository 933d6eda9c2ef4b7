using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Routing;
using TiKvActors.Actors.Stores;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Transactions;
using TiKvActors.Regions.Transactions.Raw;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// The entry point for client requests, at <c>/user/tikv/kv</c>. If the context of a request names a region, the
/// gateway sends it to this store's peer of that region. Otherwise it routes the request to the regions of its keys, on
/// any store. Requests for the same region that arrive concurrently are sent to the peer in one message, whether they
/// came in a batch or not. Each request is answered as soon as it is done. A node with many cores has further gateways
/// for its gRPC and in-process clients. <see cref="ApiV1Requests"/> are routed, although they name a region.
/// </summary>
internal sealed class RequestGateway(TikvSettings settings, NodeState node) : UntypedActor, IWithTimers
{
    /// <summary>
    /// The gateway sends this message to itself. It arrives after everything that is already in the mailbox.
    /// </summary>
    private sealed class MailboxDrained
    {
        public static readonly MailboxDrained Instance = new();
    }

    /// <summary>The properties of a <see cref="MemoryTrackedRequest"/>, or their defaults.</summary>
    /// <param name="Index">The position of the request in its batch.</param>
    private readonly record struct Arrival(
        long At,
        string? Tenant = null,
        IReadOnlyList<long>? ObjectBytes = null,
        int Index = 0
    );

    private sealed record PollWaitingReads : INoSerializationVerificationNeeded, IDeadLetterSuppression;

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(10);

    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly RequestFactory _factory = new(node.Clock, node.PdTime, Random.Shared, () =>
        node.Engines.Data.Pins
    );
    private readonly AdmissionControl _admission = node.Requests;
    private readonly AdmissionControl _routed = node.RoutedRequests;

    /// <summary>The account for senders that don't release the memory of their responses themselves.</summary>
    private readonly ResponseQuota.Account _responses = node.ResponseMemory.OpenAccount();
    private readonly List<RestartableRead> _waitingReads = [];
    private readonly RegionLog _events = new(DynamicLevelLog.Of(Context));
    private readonly Dictionary<IActorRef, BatchResponseCollector> _replies = [];

    // The requests that are not yet sent to their peers.
    private readonly Dictionary<IActorRef, List<RegionRequest>> _byPeer = [];
    private bool _isSendScheduled;
    private readonly KeyKindGuard _firstWrites = new(Context.Self, settings.Gateway);
    private readonly ActorSelection _pd = Context.ActorSelection(NodePaths.LocalPd);
    private RequestRouter? _router;

    /// <summary>Null while the store doesn't serve.</summary>
    private ReadProgressTable? Progress => node.Store?.Context.Progress;

    public static Props Props(TikvSettings settings, NodeState node) =>
        Akka
            .Actor.Props.Create(() => new RequestGateway(settings, node))
            .WithDispatcher("tikv.internal.dispatchers.store");

    protected override void PostStop()
    {
        node.Requests.Close();
        SendToPeers();
        _waitingReads.ForEach(read => read.Refuse());
        _responses.Dispose();
        Context.System.EventStream.Unsubscribe(Self);
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void OnReceive(object message)
    {
        if (message is MemoryTrackedRequest metered)
            Handle(
                metered.Request,
                new ResponseMemory(metered.Memory, IsMetered: true, Producer: _responses),
                new Arrival(metered.ArrivedAt, metered.Tenant, metered.ObjectBytes)
            );
        else
            Handle(
                message,
                new ResponseMemory(_responses, IsMetered: false),
                new Arrival(node.RequestMonitor.Time.GetTimestamp())
            );
    }

    private void Handle(object message, ResponseMemory memory, Arrival arrival)
    {
        switch (message)
        {
            case BatchCommandsRequest batch:
                OnBatch(batch, memory, arrival);
                break;
            case BatchResponseCollector replies:
                replies.Flush(GatewaySettings.BatchResponseBytes);
                if (replies.Outstanding == 0)
                    _replies.Remove(replies.Sender);
                break;
            case GetHealthFeedbackRequest:
                Sender.Tell(Health());
                break;
            case CheckLeaderRequest request:
                Sender.Tell(Progress?.Check(request) ?? new CheckLeaderResponse { Ts = request.Ts });
                break;
            case GetLockWaitInfoRequest:
                LockWaitInfoHandler.RunAsync(node.Store?.Router, settings.Gateway.AttemptTimeout).PipeTo(Sender);
                break;
            case StoreSafeTSRequest { KeyRange: var range }:
                Sender.Tell(
                    new StoreSafeTSResponse
                    {
                        SafeTs = Progress?.SafeTsOf(
                            range?.StartKey ?? ByteString.Empty,
                            range?.EndKey ?? ByteString.Empty
                        ) ?? 0,
                    }
                );
                break;
            case IRegionRequest request:
                Accept(request, ResponderFor(request, memory), arrival);
                ScheduleSendToPeers();
                break;
            case LocalSubrequest part:
                var ofPart = part.Memory is { } account ? new ResponseMemory(account, IsMetered: true) : memory;
                Accept(part.Request, new UnaryResponder(Sender, ofPart), arrival, isAdmitted: true);
                ScheduleSendToPeers();
                break;
            case RestartableRead read:
                _waitingReads.Add(read);
                if (_waitingReads.Count == 1)
                    OnPollWaitingReads();
                break;
            case PollWaitingReads:
                OnPollWaitingReads();
                break;
            case MailboxDrained:
                SendToPeers();
                break;
            case DeadLetter { Message: PeerMessage.Submit lost }:
                // The peer has stopped without processing these requests.
                foreach (var request in lost.Requests)
                    request.Fail(RegionErrors.RegionNotFound(request.Context.RegionId));
                break;
            case DeadLetter { Message: Reader.Read lost }:
                foreach (var task in lost.Tasks)
                    task.Request.Fail(RegionErrors.RegionNotFound(task.Region.Id));
                lost.Snapshot.Release();
                break;
            case DeadLetter { Message: Reader.Decide lost }:
                lost.Snapshot.Release();
                break;
            case DeadLetter:
                break;
            case KeyKindRecorder.Known or KeyKindGuard.KeyKindTimedOut:
                foreach (var request in _firstWrites.Take(message))
                    Submit(request);
                ScheduleSendToPeers();
                break;
            case RoutedResponse routed:
                routed.Scope.Respond(routed.Response);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void OnBatch(BatchCommandsRequest batch, ResponseMemory memory, Arrival arrival)
    {
        if (!_replies.TryGetValue(Sender, out var replies))
            _replies.Add(Sender, replies = new BatchResponseCollector(Sender, Self, memory));
        replies.Outstanding += batch.RequestIds.Count;
        for (var i = 0; i < batch.RequestIds.Count; i++)
        {
            var responder = new BatchResponder(replies, batch.RequestIds[i]);
            var command = i < batch.Requests.Count ? batch.Requests[i] : new BatchCommandsRequest.Types.Request();
            switch (command.Message())
            {
                case GetHealthFeedbackRequest:
                    responder.Respond(Health());
                    break;
                case IRegionRequest request:
                    Accept(request, responder, arrival with { Index = i });
                    break;
                case BatchCommandsEmptyRequest empty:
                    responder.Respond(new BatchCommandsEmptyResponse { TestId = empty.TestId });
                    break;
                default:
                    replies.Add(batch.RequestIds[i], UnsupportedCommands.Respond(command));
                    break;
            }
        }

        ScheduleSendToPeers();
    }

    private GetHealthFeedbackResponse Health() =>
        node.HealthFeedback is { } health
            ? new GetHealthFeedbackResponse { HealthFeedback = health }
            : new GetHealthFeedbackResponse { RegionError = WithoutStore(0) };

    /// <param name="isAdmitted">
    /// True for a part of a routed request, which was already admitted as a whole. If parts had to be admitted, too,
    /// routed requests could take all slots and then wait for slots for their parts.
    /// </param>
    private void Accept(
        IRegionRequest message,
        MemoryReservingResponder memory,
        Arrival arrival,
        bool isAdmitted = false
    )
    {
        IResponder responder = memory;
        var watched = node.RequestMonitor.Begin(message, arrival.At);
        if (watched is not null)
            responder = new MonitoredResponder(responder, node.RequestMonitor, watched.Value);

        if (node.Store is not { } store)
        {
            responder.Respond(RequestScope.Fail(message, WithoutStore(message.Context?.RegionId ?? 0)));
            return;
        }

        var elementBytes = RequestCost.OfElements(message);
        if (elementBytes > RequestCost.MaxOfElements)
        {
            var reason = Protocol.RequestLimits.TooManyElements(RequestCost.MaxOfElements);
            responder.Respond(Protocol.ResponseTypeLookup.ResponseTo(message).WithRequestTooLarge(reason));
            return;
        }

        var bytes = RequestCost.OfData(message) + Math.Max(elementBytes, arrival.ObjectBytes?[arrival.Index] ?? 0);
        if (!isAdmitted)
        {
            if (HeapMonitor.OfProcess.IsNearlyFull() && !KvAccessRule.FinishesTransaction(message))
            {
                responder.Respond(Busy(message, HeapMonitor.OfProcess.Description));
                return;
            }

            var admission = _admission.For(arrival.Tenant);
            if (!admission.TryEnter(bytes, LeavesRoom(message, bytes, arrival.Tenant)))
            {
                responder.Respond(Busy(message, $"this node already has {_admission.InFlight} requests in progress"));
                return;
            }

            responder = new AdmittedResponder(responder, admission, bytes);
        }

        var context = message.Context;
        var isPlain = ApiV1Requests.IsApiV1(message, store.Keys.ApiVersion);
        if (isPlain || context is null or { RegionId: 0 })
        {
            var routed = _routed.For(arrival.Tenant);
            var routedBytes = isPlain ? 0 : bytes;
            if (!routed.TryEnter(routedBytes))
            {
                responder.Respond(Busy(message, $"this node is already routing {_routed.InFlight} requests"));
                return;
            }

            responder = new AdmittedResponder(responder, routed, routedBytes);
        }

        var scope = new RequestScope(responder, store.Keys.ApiVersion, MaxResponseBytes(context), _events)
        {
            MaxMemoryBytes = node.ResponseMemory.MaxResponseBytes,
        };
        if (context is { ClusterId: not 0 } && context.ClusterId != store.ClusterId)
        {
            // A store of the client's cluster may have had this address. The error makes the client try other replicas.
            var error = RegionErrors.StoreNotMatch(context.Peer?.StoreId ?? 0, store.StoreId);
            error.Message = $"{ErrorTexts.ClusterIdMismatch}, need {store.ClusterId} but got {context.ClusterId}";
            responder.Respond(
                context.RegionId == 0 ? scope.Fail(message, error.Message) : RequestScope.Fail(message, error)
            );
            return;
        }

        memory.Keyspace = context is null ? 0 : KeyspaceOf(context);
        // A part of a routed request doesn't wait, because the whole request holds memory meanwhile.
        memory.CanWait = !isAdmitted && memory is not ForwardedResponder && RestartableRead.AppliesTo(message);
        if (memory.CanWait)
            StartRestartable(message, scope, store, watched?.Timeline, memory);
        else
            Start(message, scope, store, watched?.Timeline, DeadlineOf(context));
    }

    /// <summary>A part of a routed request has no user, and the keyspace in its context may be forged.</summary>
    private uint KeyspaceOf(Context context) =>
        context.Sender != RequestSender.Client && node.Counters.Leaderships.Find(context.RegionId) is { } leader
            ? KeyspaceKeys.IdOfRegionKey(leader.StartKey.Span)?.Value ?? 0
            : context.KeyspaceId;

    private void StartRestartable(
        IRegionRequest message,
        RequestScope scope,
        StoreHandle store,
        RequestTimeline? timeline,
        MemoryReservingResponder memory
    )
    {
        var now = node.Clock.Now;
        var deadline = DeadlineOf(message.Context);
        // The other half of the time is for reading and sending.
        var wait = TimeSpan.FromTicks(Math.Min((deadline - now).Ticks / 2, RestartableRead.MaxWait.Ticks));
        Run(new RestartableRead(scope.Responder, memory, Self, Run, now + wait));

        void Run(IResponder read) => Start(message, scope with { Responder = read }, store, timeline, deadline);
    }

    private void OnPollWaitingReads()
    {
        var now = node.Clock.Now;
        // A read that leaves the queue can unblock one that was polled before it.
        while (_waitingReads.RemoveAll(read => read.Poll(now)) > 0)
            ScheduleSendToPeers();
        if (_waitingReads.Count > 0)
            Timers.StartSingleTimer(nameof(PollWaitingReads), new PollWaitingReads(), _pollInterval);
    }

    private void Start(
        IRegionRequest message,
        RequestScope scope,
        StoreHandle store,
        RequestTimeline? timeline,
        TimeSpan deadline
    )
    {
        if (ApiV1Requests.IsApiV1(message, scope.Mode))
        {
            RouteApiV1(message, scope, store, timeline);
            return;
        }

        if (message.Context is null or { RegionId: 0 })
        {
            Route(message, scope, store, timeline, repeatsWrites: false);
            return;
        }

        RemoveNewerFeatures(message);
        var (request, refusal) = _factory.Create(message, deadline, scope);
        // Refuse a safe point above PD's: GC would remove versions that other clients still read, and this cannot be
        // undone.
        if (message is GCRequest { SafePoint: var safePoint } && safePoint > node.SafePoints.Gc)
        {
            request = null;
            refusal =
                $"safe point {safePoint} is beyond PD's safe point, which this store knows to be {node.SafePoints.Gc}";
        }
        if (request is null)
        {
            scope.Responder.Respond(scope.Fail(message, refusal!));
            return;
        }

        if (message is PrewriteRequest prewrite && store.Keys.ApiVersion == APIVersion.V2)
        {
            var isDetected = node.HashedKeys.Observe(prewrite);
            if (isDetected)
                DynamicLevelLog.Of(Context).HashedKeysDetected(HashedKeyDetector.Warning);
        }

        request.Timeline = timeline;
        if (store.Keys.ApiVersion != APIVersion.V1 || _firstWrites.Admit(message, request, scope, store))
            Submit(request);
    }

    /// <summary>Clears the fields that the cluster's version doesn't have yet. Clients notice that, and fall back.</summary>
    private void RemoveNewerFeatures(IRegionRequest message)
    {
        switch (message)
        {
            // An older store could get the retry of such a commit, and would not report that it has happened.
            case PrewriteRequest prewrite when _version.Current < ClusterVersions.Second:
                prewrite.ValidatedReads = null;
                break;
            case GetRequest get when _version.Current < ClusterVersions.Third:
                get.Mapping = null;
                break;
            case ScanRequest scan when _version.Current < ClusterVersions.Third:
                scan.Mapping = null;
                scan.FenceTs = 0;
                break;
        }
    }

    /// <summary>
    /// Returns whether a request must leave the last part of the limits free. Tenants that could keep requests there
    /// would shut out all writes, so they get it only for short requests that end soon.
    /// </summary>
    internal static bool LeavesRoom(IRegionRequest message, long bytes, string? tenant)
    {
        if (IsBacklogged(message))
            return true;
        if (tenant is null)
            return false;
        var maxBytes = KvAccessRule.FinishesTransaction(message) ? 256 << 10 : 16 << 10;
        return bytes > maxBytes || message is RawChecksumRequest;
    }

    /// <summary>
    /// Returns whether an overloaded store has many such requests. They must not crowd out gets, commits and deletions.
    /// </summary>
    private static bool IsBacklogged(IRegionRequest message) =>
        KvAccessRule.AddsData(message)
        || message
            is PessimisticLockRequest
                or LockAvailableRequest
                or IScanRequest
                or RawBatchScanRequest
                or Protocol.IBulkRequest
                or Protocol.Coprocessorpb.Request;

    private void Submit(RegionRequest request)
    {
        if (node.Store?.Router.Find(request.Context.RegionId) is not { } peer)
        {
            request.Fail(RegionErrors.RegionNotFound(request.Context.RegionId));
            return;
        }

        if (!_byPeer.TryGetValue(peer, out var requests))
            _byPeer.Add(peer, requests = []);
        requests.Add(request);
    }

    /// <summary>
    /// Returns the error for requests while this node has no running store: it is starting, was removed, or is
    /// disabled. A client that asks for a region then looks for it on another store.
    /// </summary>
    private Protocol.Errorpb.Error WithoutStore(ulong regionId)
    {
        if (regionId != 0)
            return RegionErrors.RegionNotFound(regionId);
        return settings.StoreEnabled
            ? RegionErrors.ServerIsBusy("the store of this node is starting or has stopped", ActorTransport.RetryAfter)
            : RegionErrors.Other("this node has no store (tikv.store.enabled = off): send the request to another node");
    }

    private IMessage Busy(IRegionRequest message, string reason) =>
        RequestScope.Fail(message, RegionErrors.ServerIsBusy(reason, PeerConfig.BusyBackoff));

    /// <summary>
    /// Sends the collected requests to their peers after the messages that are now in the mailbox. Collecting them
    /// saves work, because each message wakes the peer and then a reader.
    /// </summary>
    private void ScheduleSendToPeers()
    {
        if (_isSendScheduled || _byPeer.Count == 0)
            return;
        _isSendScheduled = true;
        Self.Tell(MailboxDrained.Instance);
    }

    private void SendToPeers()
    {
        _isSendScheduled = false;
        foreach (var (peer, requests) in _byPeer)
            peer.Tell(
                new PeerMessage.Submit(requests) { DiskFull = node.Disk.Full, TxnSafePoint = node.SafePoints.Txn }
            );
        _byPeer.Clear();
    }

    private BulkRoute? FindRoute(string address) => node.Store?.Transport.FindRoute(address);

    private MemoryReservingResponder ResponderFor(IRegionRequest request, ResponseMemory memory) =>
        request.Context is { Sender: not RequestSender.Client }
        && Sender is IActorRefScope { IsLocal: false }
        && FindRoute(Sender.Path.Address.HostAndPort()) is { } route
            ? new ForwardedResponder(Sender, route, memory)
            : new UnaryResponder(Sender, memory);

    private RequestRouter NewRouter(StoreHandle store) =>
        new(
            new ActorTransport(Context.System, _pd, settings.Gateway, store.ClusterId, store.StoreId, Self)
            {
                ResponseMemory = node.ResponseMemory,
                FindRoute = FindRoute,
            },
            store.Keys.ApiVersion,
            settings.Gateway.DefaultDeadline
        );

    /// <summary>Routes the request of a raw client without a keyspace to the keyspace DEFAULT.</summary>
    private void RouteApiV1(IRegionRequest message, RequestScope scope, StoreHandle store, RequestTimeline? timeline)
    {
        var region = node.Counters.Leaderships.Find(message.Context!.RegionId);
        if (ApiV1Requests.CheckRegion(message.Context, region) is { } error)
        {
            scope.Responder.Respond(RequestScope.Fail(message, error));
            return;
        }

        var responder = new ApiV1Responder(scope.Responder, RequestRouter.IsWrite(message));
        var translated = ApiV1Requests.Translate(message, region);
        Route(translated, scope with { Responder = responder }, store, timeline, repeatsWrites: true);
    }

    /// <summary>
    /// Routes a request that names no region. Its parts are sent through this gateway, too, so it is awaited outside
    /// the actor. The result comes back as a <see cref="RoutedResponse"/> message.
    /// </summary>
    private void Route(
        IRegionRequest message,
        RequestScope scope,
        StoreHandle store,
        RequestTimeline? timeline,
        bool repeatsWrites
    )
    {
        if ((RequestRouter.CheckContext(message) ?? RequestFactory.Check(message, scope.Mode)) is { } refusal)
        {
            scope.Responder.Respond(scope.Fail(message, refusal));
            return;
        }

        timeline?.Enter(RequestStage.Route);
        _router ??= NewRouter(store);
        _router
            .RouteAsync(
                message,
                scope.MaxResponseBytes,
                scope.TryReserveRow,
                timeline?.Trace?.TraceParent,
                repeatsWrites,
                () => scope.Responder.IsCanceled
            )
            .PipeTo(
                Self,
                success: response => new RoutedResponse(scope, response),
                failure: e => new RoutedResponse(
                    scope,
                    RequestScope.Fail(message, RoutingError(message, $"the request could not be routed: {e.Message}"))
                )
            );
    }

    /// <summary>
    /// Returns the error for a request that could not be routed. The outcome of a write is unknown, because a part of
    /// it may have reached its store.
    /// </summary>
    private static Protocol.Errorpb.Error RoutingError(IRegionRequest message, string reason) =>
        RequestRouter.IsWrite(message) ? RegionErrors.UndeterminedResult(reason) : RegionErrors.Other(reason);

    private int MaxResponseBytes(Context? context) =>
        context is { MaxResponseBytes: > 0 }
            ? (int)
                Math.Min(
                    context.MaxResponseBytes,
                    IsSenderInProcess ? int.MaxValue : (uint)settings.Gateway.MaxResponseBytes
                )
            : RequestScope.DefaultMaxResponseBytes;

    /// <summary>
    /// Whether the response needs no frame. Only real actors are asked for their path: others would have to create it.
    /// </summary>
    private bool IsSenderInProcess =>
        Sender is ActorRefWithCell actor
            ? !Receptionist.IsTunnel(actor.Path)
            : Sender is IActorRefScope { IsLocal: true };

    private TimeSpan DeadlineOf(Context? context) =>
        context is null or { MaxExecutionDurationMs: 0 }
            ? TimeSpan.MaxValue
            : node.Clock.Now + TimeSpan.FromMilliseconds(Math.Min(context.MaxExecutionDurationMs, uint.MaxValue));
}

internal sealed record RoutedResponse(RequestScope Scope, IMessage Response);
