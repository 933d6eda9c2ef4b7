using Grpc.Core;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using static TiKvActors.Hosting.Tests.Guards.SecuredCluster;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>Clients set fields of requests that only nodes should set.</summary>
[Collection(nameof(SecuredCluster))]
public sealed class InternalFieldTests(SecuredCluster cluster)
{
    [Theory]
    [InlineData(RequestSender.Node)]
    [InlineData(RequestSender.LocalSubrequest)]
    public async Task Request_counts_whatever_sender_it_claims(RequestSender sender)
    {
        var request = new RawBatchGetRequest
        {
            Context = await cluster.ContextAsync(Key('r', 1)),
            Keys = { Key('r', 1, "k") },
        };
        request.Context.Sender = sender;
        var store = new Tikv.TikvClient(cluster.Channel("shop", Ports.Store));
        var status = cluster.Http("monitor", Ports.Status);
        var before = await CountAsync();

        await store.RawBatchGetAsync(request);
        using var stream = store.BatchCommands();
        await stream.RequestStream.WriteAsync(
            new() { Requests = { BatchCommandsCases.ToRequest(request) }, RequestIds = { 1 } }
        );
        await stream.ResponseStream.MoveNext();

        await Eventually.TrueAsync(async () => await CountAsync() >= before + 2, "both requests are counted");

        async Task<double> CountAsync() =>
            new Scrape(await status.GetStringAsync("/metrics")).Sum("tikv_requests_total", "raw_batch_get");
    }

    [Fact]
    public void Request_cannot_raise_the_limit_for_its_response()
    {
        var request = new RawScanRequest { Context = new Context { MaxResponseBytes = uint.MaxValue } };
        new StoreCallLimits(maxResponseBytes: 1000, new LeaderRedirectTracker(TimeProvider.System)).Prepare(
            request,
            timeLeft: null
        );
        Assert.Equal(1000u, request.Context.MaxResponseBytes);
    }
}
