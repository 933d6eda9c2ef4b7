using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Identity;

/// <summary>
/// The immutable properties of a cluster: its id, its API mode, its first region, and the kind of its keys.
/// </summary>
/// <param name="initialMode">The API mode that the cluster gets when it is bootstrapped.</param>
/// <param name="clientUrl">The URL of this node's PD client port; empty if it has none.</param>
/// <param name="readSplitLimits">Returns the size at which regions are split now, for clients that load data.</param>
internal sealed class ClusterInfo(
    int initialStores,
    APIVersion initialMode,
    string clientUrl,
    Func<RegionLimits> readSplitLimits
)
{
    /// <summary>The event that bootstrapped the cluster; null before that.</summary>
    public ClusterIdentityDecided? Identity { get; set; }

    /// <summary>The region that PD created for the initial stores; null until they have registered.</summary>
    public Region? FirstRegion { get; set; }

    /// <summary>Whether the keys are raw or transactional. Set only in API mode v1, by the first write.</summary>
    public KeyKind KeyKind { get; set; }

    public ulong Id => Identity?.ClusterId ?? 0;

    public APIVersion ApiVersion => Identity?.ApiVersion ?? initialMode;

    /// <summary>The number of stores that have to register before the first region is created.</summary>
    public int InitialStores => initialStores;

    public bool IsBootstrapped => FirstRegion is not null;

    public bool HasTransactions => ApiVersion == APIVersion.V2 || KeyKind == KeyKind.Transactional;

    /// <summary>
    /// Returns the header of a successful response. It has no error at all: clients test its presence, not its type.
    /// </summary>
    public ResponseHeader OkHeader() => new() { ClusterId = Id };

    public ResponseHeader ErrorHeader(ErrorType type, string message) =>
        new()
        {
            ClusterId = Id,
            Error = new Error { Type = type, Message = message },
        };

    internal void GetIdentity(GetClusterIdentityRequest request, PdCall<GetClusterIdentityResponse> call)
    {
        var response = call.Response;
        response.ApiVersion = ApiVersion;
        response.Bootstrapped = IsBootstrapped;
        response.KeyKind = KeyKind;
        response.LeaderUrl = clientUrl;
        var limits = readSplitLimits();
        response.SplitBytes = limits.Bytes;
        response.SplitRows = limits.Rows;
    }

    internal void GetBootstrapped(IsBootstrappedRequest request, PdCall<IsBootstrappedResponse> call)
    {
        call.Response.Bootstrapped = IsBootstrapped;
        call.Response.FirstRegion = FirstRegion;
    }

    internal void ChooseKeyKind(ChooseKeyKindRequest request, PdCall<ChooseKeyKindResponse> call)
    {
        if (ApiVersion != APIVersion.V1 || request.KeyKind == KeyKind.Unknown || !Enum.IsDefined(request.KeyKind))
        {
            call.FailInvalid("the kind of keys can be chosen only in API mode v1, and must be raw or transactional");
            return;
        }

        call.Response.KeyKind = KeyKind == KeyKind.Unknown ? request.KeyKind : KeyKind;
        if (KeyKind == KeyKind.Unknown)
            call.Events.Add(new KeyKindChosen { KeyKind = request.KeyKind });
    }
}
