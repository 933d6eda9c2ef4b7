using TiKvActors.Cluster.Access;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>The limits of one message, however much memory is free.</summary>
/// <param name="MaxBytes">The limit of its length, before and after decompression.</param>
/// <param name="MaxObjectBytes">
/// The limit of the objects of one parsed request. Threads that all tenants share process them in one step.
/// </param>
/// <param name="Growth">How many times a request pays for its memory.</param>
/// <param name="MaxRequests">The limit of the requests in a batch.</param>
internal sealed record MessageLimits(int MaxBytes, int MaxObjectBytes, int Growth = 1, int MaxRequests = 32_768)
{
    private static readonly MessageLimits _trusted = new(Array.MaxLength, MaxObjectBytes: 128 << 20);

    /// <summary>Allows about 40,000 pairs or 100,000 keys.</summary>
    private static readonly MessageLimits _toRegions = new(Array.MaxLength, MaxObjectBytes: 8 << 20);

    /// <summary>
    /// Allows the 10,000 keys that PD's Go client may look up in one request. Other services than the store reserve no
    /// memory for the result of each element, so the request pays for it.
    /// </summary>
    private static readonly MessageLimits _toOthers = new(MaxBytes: 1 << 20, MaxObjectBytes: 1 << 20, Growth: 8);

    /// <summary>Enough to deny ordinary requests one by one.</summary>
    private static readonly MessageLimits _withoutGrants = new(16 << 10, MaxObjectBytes: 16 << 10, MaxRequests: 128);

    public static MessageLimits Of(string? tenant, bool isForRegions) =>
        tenant switch
        {
            null => _trusted,
            IndexedAccessPolicy.WithoutGrants => _withoutGrants,
            _ => isForRegions ? _toRegions : _toOthers,
        };
}
