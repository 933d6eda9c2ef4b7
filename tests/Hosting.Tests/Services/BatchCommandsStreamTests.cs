using Akka.Actor;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Actors.Gateway;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>
/// Tests how many responses a <c>BatchCommands</c> stream buffers for a client that doesn't read them, and how the
/// stream ends when its store stops.
/// </summary>
public sealed class BatchCommandsStreamTests : IAsyncDisposable
{
    private const int ValueBytes = 1 << 20;

    private readonly ActorSystem _system = ActorSystem.Create("streams");
    private readonly ResponseQuota _memory = new(long.MaxValue);

    public async ValueTask DisposeAsync() => await _system.Terminate();

    [Fact]
    public async Task Unread_responses_keep_their_memory_and_none_is_lost()
    {
        const int Gets = 100;
        var stream = new BatchCommandsStream(
            _system,
            _system.ActorOf(Props.Create(() => new Store())),
            _memory.OpenAccount()
        );
        // A second batch could find the stream full already.
        var requests = Batch(0, Gets, new RawGetRequest());
        requests.Admitted.MergeFrom(Batch(Gets, Gets, new RawPutRequest()).Admitted);
        await stream.SubmitAsync(requests, CancellationToken.None);
        await Eventually.TrueAsync(() => stream.IsAnswered, "everything is answered");
        await Eventually.TrueAsync(() => !stream.HasRoom, "answers do not hold up requests");
        var more = stream.SubmitAsync(Batch(2 * Gets, 1, new RawPutRequest()), CancellationToken.None);
        Assert.False(more.IsCompleted);
        Assert.Equal(Gets * ValueBytes, _memory.Bytes);

        var taken = new Dictionary<ulong, BatchCommandsResponse.Types.Response>();
        var bytes = 0L;
        var taking = stream.TakeAllAsync(
            batch =>
            {
                taken.Add(batch.RequestIds[0], batch.Responses[0]);
                bytes += batch.CalculateSize();
                return Task.CompletedTask;
            },
            CancellationToken.None
        );
        await more;
        stream.End();
        await taking;
        Assert.Equal(0, _memory.Bytes);
        Assert.Equal(Enumerable.Range(0, (2 * Gets) + 1).Select(i => (ulong)i), taken.Keys.Order());
        Assert.InRange(bytes, Gets * ValueBytes, (Gets + 1) * ValueBytes);
        Assert.All(taken.Values.Where(r => r.RawPut is not null), r => Assert.Null(r.RawPut.RegionError));
    }

    [Fact]
    public async Task Stream_stalls_when_a_response_stays_unread_for_too_long()
    {
        var time = new VirtualTime();
        var store = _system.ActorOf(Props.Create(() => new Store()));
        var stream = new BatchCommandsStream(_system, store, _memory.OpenAccount()) { Time = time };
        await stream.SubmitAsync(Batch(0, 1, new RawGetRequest()), CancellationToken.None);
        await Eventually.TrueAsync(() => stream.IsAnswered, "the get is answered");
        time.Pass(ResponseBacklog.SendTimeout / 2);

        _ = stream.TakeAllAsync(_ => new TaskCompletionSource().Task, CancellationToken.None);

        Assert.False(stream.Stalled.IsCancellationRequested);
        Assert.True(time.TryFireNext());
        Assert.True(stream.Stalled.IsCancellationRequested);
        Assert.Equal(ResponseBacklog.SendTimeout.TotalSeconds, time.GetElapsedTime(0).TotalSeconds, precision: 3);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Stream_ends_when_its_store_stops(bool withItsSystem)
    {
        var store = _system.ActorOf(Props.Create(() => new Store()));
        var stream = new BatchCommandsStream(_system, store, _memory.OpenAccount());
        var taken = new TaskCompletionSource();
        var taking = stream.TakeAllAsync(
            _ =>
            {
                taken.SetResult();
                return Task.CompletedTask;
            },
            CancellationToken.None
        );
        await stream.SubmitAsync(Batch(0, 1, new RawPutRequest()), CancellationToken.None);
        await taken.Task;
        if (withItsSystem)
            await _system.Terminate();
        else
            _system.Stop(store);
        var end = await Assert.ThrowsAsync<RpcException>(() => taking.WaitAsync(TimeSpan.FromSeconds(60)));
        Assert.Equal(StatusCode.Unavailable, end.StatusCode);
    }

    [Fact]
    public async Task Stream_that_opens_after_its_actor_system_has_stopped_is_unavailable()
    {
        var store = _system.ActorOf(Props.Create(() => new Store()));
        await _system.Terminate();
        var refusal = Assert.Throws<RpcException>(() => new BatchCommandsStream(_system, store, _memory.OpenAccount()));
        Assert.Equal(StatusCode.Unavailable, refusal.StatusCode);
    }

    [Fact]
    public async Task Request_keeps_its_memory_and_refusals_block_the_stream_until_the_client_reads()
    {
        var stream = new BatchCommandsStream(
            _system,
            _system.ActorOf(Props.Create(() => new Store())),
            _memory.OpenAccount()
        );
        var requests = new MemoryQuota(100);
        using var account = new MemoryAccount(requests);
        Assert.True(account.TryTake(100));
        var part = Batch(0, 1, new RawPutRequest());
        part.Charges.Add(new RequestCharge(0, account, 100, ObjectsTurn: null, MessageTurn: null));
        part.Refuse(1, new());

        await stream.SubmitAsync(part, CancellationToken.None);
        await Eventually.TrueAsync(() => stream.IsAnswered, "everything is answered");
        Assert.Equal((100, false), (requests.Bytes, stream.HasRoom));

        stream.End();
        await stream.TakeAllAsync(_ => Task.CompletedTask, CancellationToken.None);
        Assert.Equal((0, true), (requests.Bytes, stream.HasRoom));
    }

    private static BatchPart Batch(int first, int count, IMessage request)
    {
        var part = new BatchPart(tenant: null, count);
        foreach (var id in Enumerable.Range(first, count))
            part.Admit((ulong)id, BatchCommandsCases.ToRequest(request), objectBytes: 0);
        return part;
    }

    /// <summary>A store that answers reads with large values, and sends a separate response to each request.</summary>
    private sealed class Store : UntypedActor
    {
        protected override void OnReceive(object message)
        {
            var (request, memory) = (MemoryTrackedRequest)message;
            var batch = (BatchCommandsRequest)request;
            for (var i = 0; i < batch.RequestIds.Count; i++)
            {
                IMessage response = batch.Requests[i].RawGet is null
                    ? new RawPutResponse()
                    : new RawGetResponse { Value = UnsafeByteOperations.UnsafeWrap(new byte[ValueBytes]) };
                var reply = new BatchCommandsResponse
                {
                    RequestIds = { batch.RequestIds[i] },
                    Responses = { BatchCommandsCases.ToResponse(response) },
                };
                var reservation = memory.Open(keyspace: 0, canWait: false)!;
                reservation.TryGrow(response is RawGetResponse ? ValueBytes : 0);
                Sender.Tell(new MemoryTrackedResponses(reply, [reservation]));
            }
        }
    }
}
