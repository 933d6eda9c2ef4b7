using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>
/// Prices the requests of one call, and tracks what the call has taken from its caller's budget. Disposing of the
/// account releases all of it.
/// </summary>
internal sealed class CallAccount : IDisposable
{
    /// <summary>A message of this length is covered by the buffers of its call.</summary>
    public const int ShortBytes = 64 << 10;

    /// <summary>A trusted caller's short request with no more objects is free, and so is never refused.</summary>
    private const int FreeObjectBytes = 8 << 10;

    /// <summary>What any request may hold until its response is sent: short responses reserve no memory.</summary>
    private const int OpenRequestBytes = 4 << 10;

    /// <summary>Long requests leave the rest of their caller's share to gets, commits and calls to PD.</summary>
    private const double LongRequestsShare = 7.0 / 8;

    private readonly PortAdmission _admission;
    private readonly Caller _caller;
    private readonly string _method;
    private readonly bool _isForRegions;
    private MemoryAccount? _buffers;

    public CallAccount(PortAdmission admission, Caller caller, string method, bool isForRegions)
    {
        _admission = admission;
        _caller = caller;
        _method = method;
        _isForRegions = isForRegions;
        Budget = admission.BudgetOf(caller);
        Limits = MessageLimits.Of(Budget.Tenant, isForRegions);
        Memory = new MemoryAccount(Budget.Requests);
        _buffers = Budget.Buffers is { } buffers ? new MemoryAccount(buffers) : null;
    }

    public CallerBudget Budget { get; private set; }

    public MessageLimits Limits { get; private set; }

    public MemoryAccount Memory { get; }

    /// <summary>The most memory that a message and its requests can ever take.</summary>
    public long Capacity => (long)(Budget.Requests.Capacity * LongRequestsShare);

    /// <summary>Applies the caller's current grants, which may change between the messages of a stream.</summary>
    /// <exception cref="RefusalException">The call doesn't fit into its new budget.</exception>
    public void UpdateBudget()
    {
        var budget = _admission.BudgetOf(_caller);
        if (budget == Budget)
            return;
        if (!Memory.TryMoveTo(budget.Requests))
            throw new RefusalException(Refusal.NoMemory);
        Budget = budget;
        Limits = MessageLimits.Of(budget.Tenant, _isForRegions);
        _buffers?.Dispose();
        _buffers = budget.Buffers is { } buffers ? new MemoryAccount(buffers) : null;
        TakeBuffers(PortAdmission.CallBytes, ofShare: 1);
    }

    /// <summary>Takes <see cref="Memory"/> for a message or a request.</summary>
    public bool TryTake(long bytes) => bytes == 0 || Memory.TryTake(bytes, bytes > ShortBytes ? LongRequestsShare : 1);

    /// <exception cref="RefusalException">The caller has too many calls.</exception>
    public void TakeBuffers(int bytes, double ofShare)
    {
        if (_buffers?.TryTake(bytes, ofShare) == false)
            throw new RefusalException(Refusal.NoMemory);
    }

    public void ReleaseBuffers(int bytes) => _buffers?.Release(bytes);

    /// <exception cref="InvalidDataException">The bytes are not a message.</exception>
    public RequestPrice PriceOf(ProtobufMeter meter, ReadOnlySpan<byte> request)
    {
        // The encoded request is still in memory while it is parsed.
        var capacity = (Capacity - MessageBuffers.SizeFor(request.Length) - OpenRequestBytes) / Limits.Growth;
        var limit = Math.Min(Limits.MaxObjectBytes, capacity - request.Length);
        var objectBytes = meter.Measure(request, limit, keepsUnknownFields: false);
        if (objectBytes > limit)
        {
            var reason =
                limit == Limits.MaxObjectBytes
                    ? RequestLimits.TooManyElements(limit)
                    : $"request too large: it needs more than the limit of {Capacity} bytes of memory "
                        + "(tikv.grpc.max-receiving-size)";
            return new RequestPrice(0, 0, Refuse(reason));
        }

        var isFree = Budget.Tenant is null && request.Length <= ShortBytes && objectBytes <= FreeObjectBytes;
        var bytes = isFree ? 0 : OpenRequestBytes + (Limits.Growth * (request.Length + objectBytes));
        return new RequestPrice(bytes, objectBytes);
    }

    /// <summary>Applies a tenant's limit to a coprocessor plan, which the store parses and pays for later.</summary>
    public Refusal? CheckPlan(IMessage? request)
    {
        if (Budget.Tenant is null || request is not Protocol.Coprocessorpb.Request plan)
            return null;
        return CoprocessorRead.CheckPlanSize(plan, Limits.MaxObjectBytes) is { } reason ? Refuse(reason) : null;
    }

    /// <summary>Pays for a tenant's long response that has reserved no memory, until the call ends.</summary>
    /// <exception cref="RefusalException">The tenant has too many responses that it has not read.</exception>
    public void PayForResponse(IMessage response)
    {
        if (Budget.Tenant is null || _isForRegions)
            return;
        var bytes = Math.Min(response.CalculateSize(), Budget.Requests.Capacity / 2);
        if (bytes > OpenRequestBytes && !TryTake(bytes))
            throw new RefusalException(Refusal.NoMemory);
    }

    /// <summary>Refuses a request that can never be admitted. A caller without grants is told that instead.</summary>
    public Refusal Refuse(string reason, StatusCode code = StatusCode.InvalidArgument)
    {
        var access = _admission.Access;
        var denial = access?.Authorize(access.Rules, _caller, new Permission(AccessLevel.User), _method.TrimStart('/'));
        return denial is null ? new Refusal(code, reason) : new Refusal(StatusCode.PermissionDenied, denial);
    }

    public void Dispose()
    {
        Memory.Dispose();
        _buffers?.Dispose();
    }
}

/// <param name="Bytes">What the request must take from its call's memory before it is parsed.</param>
/// <param name="ObjectBytes">The result of <see cref="ProtobufMeter.Measure"/>.</param>
/// <param name="Refusal">Null unless the request can never be admitted.</param>
internal readonly record struct RequestPrice(long Bytes, long ObjectBytes, Refusal? Refusal = null);
