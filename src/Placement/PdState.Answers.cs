using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement;

/// <summary>The part of PD that builds response headers and answers read-only requests.</summary>
internal sealed partial class PdState
{
    /// <summary>Returns the header of a successful response. It has no <c>header.error</c>: clients test its presence, not its type.</summary>
    private ResponseHeader Ok() => new() { ClusterId = ClusterId };

    private ResponseHeader Fail(ErrorType type, string message) =>
        new() { ClusterId = ClusterId, Error = new Error { Type = type, Message = message } };

    /// <summary>Returns an error after which clients retry; null while PD is serving.</summary>
    private ResponseHeader? NotServing() => _whyNotServing is { } why ? Fail(ErrorType.NotBootstrapped, why) : null;

    private ResponseHeader? Refusal(RequestHeader? header)
    {
        if (NotServing() is { } notServing)
            return notServing;
        var claimed = header?.ClusterId ?? 0;
        return claimed == ClusterId ? null : Fail(ErrorType.Unknown, $"mismatch cluster id, need {ClusterId} but got {claimed}");
    }

    private ResponseHeader? WhenBootstrapped(RequestHeader? header)
    {
        if (Refusal(header) is { } refusal)
            return refusal;
        return IsBootstrapped
            ? null
            : Fail(
                ErrorType.NotBootstrapped,
                $"{_stores.Count} of {config.InitialStores} initial stores have registered: the cluster waits for the other stores");
    }

    private GetClusterIdentityResponse Identity() =>
        new() { Header = Ok(), ApiVersion = ApiVersion, Bootstrapped = IsBootstrapped, KeyKind = _keyKind, LeaderUrl = config.ClientUrl };

    /// <returns>The error response; null if the request is valid and <see cref="TimestampOracle{TCaller}"/> has to answer it.</returns>
    public TsoResponse? Refuse(TsoRequest request)
    {
        var error = Refusal(request.Header);
        if (error is null && request.Count is 0 or > (uint)TimestampLayout.LogicalCount)
            error = Fail(ErrorType.InvalidValue, $"cannot issue {request.Count} timestamps at once: ask for 1 to {TimestampLayout.LogicalCount}");
        return error is null ? null : new TsoResponse { Header = error };
    }

    /// <summary>Returns an error after which clients retry.</summary>
    public TsoResponse NoTimestamp(string why) => new() { Header = Fail(ErrorType.NotBootstrapped, why) };

    public TsoResponse Timestamps(uint count, long highest) => new()
    {
        Header = Ok(),
        Count = count,
        Timestamp = new Timestamp { Physical = TimestampLayout.Physical(highest), Logical = TimestampLayout.Logical(highest) },
    };

    private GetStoreResponse Get(GetStoreRequest request) =>
        _stores.Find(request.StoreId) is { } store
            ? new GetStoreResponse { Header = Ok(), Store = _stores.WithLabels(store), Stats = _stores.StatsOf(store.Id) }
            // Clients match this text.
            : new GetStoreResponse { Header = Fail(ErrorType.Unknown, $"invalid store ID {request.StoreId}, not found") };

    private GetAllStoresResponse GetAll(GetAllStoresRequest request)
    {
        var stores = _stores.All.Where(s => !request.ExcludeTombstoneStores || s.State != StoreState.Tombstone);
        return new GetAllStoresResponse { Header = Ok(), Stores = { stores.Select(_stores.WithLabels) } };
    }

    private GetRegionResponse Found(RegionInfo? info) =>
        info is null
            ? new GetRegionResponse { Header = Ok() }
            : new GetRegionResponse { Header = Ok(), Region = info.Region, Leader = LeaderInRegion(info) };

    private ScanRegionsResponse Scan(ScanRegionsRequest request)
    {
        var response = new ScanRegionsResponse { Header = Ok() };
        foreach (var info in Regions.Scan(request.StartKey, request.EndKey, request.Limit))
        {
            var leader = LeaderInRegion(info);
            response.Regions.Add(new Protocol.Pdpb.Region { Region_ = info.Region, Leader = leader });
            response.RegionMetas.Add(info.Region);
            response.Leaders.Add(leader ?? new Peer());
        }

        return response;
    }

    // The leader that reported last may have been removed from the region since. Clients require the leader to be one of the region's peers.
    private static Peer? LeaderInRegion(RegionInfo info) => info.Region.Peers.FirstOrDefault(p => p.Id == info.Leader?.Id);
}
