using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Routing;

/// <summary>Sends the cluster's internal requests to region leaders.</summary>
internal interface IRegionCaller
{
    /// <param name="key">A key in the region, as a region key.</param>
    /// <param name="context">The context of the request. The region's own fields are set later.</param>
    /// <param name="build">
    /// Creates the request. Called again for each attempt, because the region may have changed.
    /// </param>
    /// <returns>The response; it has no region error.</returns>
    /// <exception cref="RegionCallException"/>
    Task<T> AskAsync<T>(ByteString key, Context context, Func<Region, IRegionRequest> build)
        where T : class, IRegionResponse;
}

/// <inheritdoc/>
/// <param name="timeout">The timeout of one request, including all attempts.</param>
/// <param name="end">
/// When this token is cancelled, no more requests are sent, and callers get an
/// <see cref="OperationCanceledException"/>.
/// </param>
internal sealed class RegionCaller(ActorTransport transport, TimeSpan timeout, CancellationToken end) : IRegionCaller
{
    // V1 leaves keys unchanged, because they are already region keys.
    private readonly RegionRouter _router = transport.NewRouter(new RawKeySpace(APIVersion.V1, KeyspaceId.Default));

    public async Task<T> AskAsync<T>(ByteString key, Context context, Func<Region, IRegionRequest> build)
        where T : class, IRegionResponse
    {
        var call = new Call(
            new CallDescription("request to a region"),
            RetrySafety.Read,
            timeout,
            transport.Environment,
            end
        );
        while (true)
        {
            var region = await _router.LocateAsync(call, key);
            var response = await _router.TryAsync<T>(call, region, () =>
            {
                var request = build(region.Region);
                request.Context = context.Clone();
                return request;
            });
            if (response is not null)
                return response;
        }
    }
}
