using TiKvActors.Protocol.Common;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>
/// What one tenant may use of a node's ports, over all its connections. All trusted callers share one more budget.
/// Thread-safe.
/// </summary>
internal sealed class CallerBudget : IDisposable
{
    /// <summary>Null for trusted callers.</summary>
    public required string? Tenant { get; init; }

    /// <summary>The memory for messages, and for the requests that are parsed from them.</summary>
    public required MemoryQuota Requests { get; init; }

    /// <summary>The memory for what Kestrel holds for connections and calls; null for no limit.</summary>
    public required MemoryQuota? Buffers { get; init; }

    /// <summary>Limits the large messages of <c>BatchCommands</c> in progress.</summary>
    public required LargeMessageLimiter Batches { get; init; }

    /// <summary>Limits the large unary requests to regions in progress.</summary>
    public required LargeMessageLimiter Calls { get; init; }

    /// <summary>
    /// Limits the objects of the requests to regions in progress; null for no limit. A store's work grows with them,
    /// and other tenants queue behind it.
    /// </summary>
    public required LargeMessageLimiter? Objects { get; init; }

    /// <summary>Counts decompressed bytes, which cost their sender next to nothing; null for no limit.</summary>
    public required TokenBucket? Decompression { get; init; }

    /// <summary>When a tenant's last request to a region arrived, from <see cref="TimeProvider.GetTimestamp"/>.</summary>
    public long LastRequestAt { get; set; }

    public void Dispose()
    {
        Batches.Dispose();
        Calls.Dispose();
        Objects?.Dispose();
    }
}
