using System.Collections.Concurrent;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Access;
using TiKvActors.Protocol.Common;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>
/// Divides the memory of a node's ports among their callers: see "Admission" in docs/internals/overload.md.
/// Thread-safe.
/// </summary>
/// <param name="receivingBytes">The value of <c>tikv.grpc.max-receiving-size</c>.</param>
/// <param name="requestBytes">The value of <c>tikv.gateway.max-requests-size</c>.</param>
/// <param name="access">Null if all callers are trusted.</param>
internal sealed class PortAdmission(
    long receivingBytes,
    long requestBytes,
    NodeAccessControl? access,
    TimeProvider time
) : IDisposable
{
    /// <summary>HTTP/2's window of a stream: Kestrel accepts this much while nobody reads it.</summary>
    public const int WindowBytes = 768 << 10;

    /// <summary>The estimated memory of an open call, with a short message in each direction.</summary>
    public const int CallBytes = 32 << 10;

    /// <summary>New connections and calls leave the rest of a tenant's buffers to its open streams.</summary>
    public const double NewCallsShare = 3.0 / 4;

    /// <summary>Streams of batches, which wait under overload, leave the rest to timestamps and watches.</summary>
    public const double BatchStreamsShare = 7.0 / 8;

    /// <summary>The fraction of each budget for all certificates without grants.</summary>
    private const double ShareWithoutGrants = 1.0 / 8;

    private const int ConnectionBytes = 64 << 10;
    private const long BatchBytesPerCore = 4 << 20;
    private const long ObjectBytesPerCore = 2 << 20;

    /// <summary>A request with fewer objects, such as a get or a put, never queues.</summary>
    private const int MinQueuedObjectBytes = 4 << 10;

    /// <summary>How long a tenant counts as active after a request.</summary>
    private static readonly TimeSpan _activeTime = TimeSpan.FromSeconds(1);

    private readonly MemoryQuota _requests = new(receivingBytes);
    private readonly MemoryQuota _buffers = new(receivingBytes);
    private readonly ConcurrentDictionary<string, CallerBudget> _tenants = new();
    private CallerBudget? _trusted;

    public static PortAdmission Unlimited { get; } =
        new(long.MaxValue, long.MaxValue, access: null, TimeProvider.System);

    public NodeAccessControl? Access => access;

    public TimeProvider Time => time;

    public CallerBudget BudgetOf(Caller caller)
    {
        if (access?.Rules.TenantOf(caller) is { } tenant)
            return _tenants.GetOrAdd(tenant, static (name, self) => self.CreateBudget(name), this);
        return _trusted ?? LazyInitializer.EnsureInitialized(ref _trusted, () => CreateBudget(tenant: null));
    }

    /// <summary>Serves a connection after its TLS handshake, or closes it if its user has too many.</summary>
    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve)
    {
        var caller = connection.Features.Get<Caller>();
        using var account = caller is null ? null : OpenBuffers(caller);
        if (account?.TryTake(ConnectionBytes, NewCallsShare) != false)
            await serve(connection).ConfigureAwait(false);
    }

    /// <summary>
    /// Serves a call that has no <see cref="RequestReader"/>: an HTTP endpoint, a health check or reflection.
    /// </summary>
    /// <param name="mayLeaveUnread">Whether the call may wait while its client is still sending.</param>
    public async Task ServeAsync(HttpContext http, RequestDelegate serve, bool mayLeaveUnread)
    {
        using var account = OpenBuffers(CallerIdentification.Of(http));
        if (account?.TryTake(mayLeaveUnread ? WindowBytes : CallBytes, NewCallsShare) != false)
            await serve(http).ConfigureAwait(false);
        else
            http.Response.StatusCode = StatusCodes.Status429TooManyRequests;
    }

    public void Dispose()
    {
        _trusted?.Dispose();
        foreach (var budget in _tenants.Values)
            budget.Dispose();
    }

    private MemoryAccount? OpenBuffers(Caller caller) => BudgetOf(caller).Buffers is { } quota ? new(quota) : null;

    private CallerBudget CreateBudget(string? tenant)
    {
        var cores = Environment.ProcessorCount;
        var objectBytes = Math.Min(requestBytes / 4, ObjectBytesPerCore * cores);
        var batchBytes = Math.Min(requestBytes / 2, BatchBytesPerCore * cores);
        var isTrusted = tenant is null;
        return new CallerBudget
        {
            Tenant = tenant,
            Requests = isTrusted ? _requests.CreateShare(1) : ShareOf(_requests),
            Buffers = isTrusted ? null : ShareOf(_buffers),
            Batches = new(batchBytes, time) { IsContended = IsContended },
            Calls = new(isTrusted ? requestBytes : batchBytes, time) { IsContended = IsContended },
            Objects = isTrusted ? null : new(objectBytes, time, MinQueuedObjectBytes) { IsContended = IsContended },
            Decompression = isTrusted ? null : TokenBucket.PerSecond(),
        };

        bool IsContended() =>
            !isTrusted
            && _tenants.Any(other =>
                other.Key != tenant && time.GetElapsedTime(other.Value.LastRequestAt) < _activeTime
            );

        MemoryQuota ShareOf(MemoryQuota whole) =>
            tenant == IndexedAccessPolicy.WithoutGrants ? whole.CreateShare(ShareWithoutGrants) : whole.CreateShare();
    }
}
