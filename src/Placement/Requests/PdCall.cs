using Google.Protobuf;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Requests;

/// <summary>One call of PD's API: when it arrived, and what its handler has decided.</summary>
internal abstract class PdCall(ResponseHeader header, TimeSpan now, long wall)
{
    private int _reports;

    /// <summary>The monotonic time at which the request arrived.</summary>
    public TimeSpan Now => now;

    /// <summary>The same time in Unix milliseconds.</summary>
    public long Wall => wall;

    /// <summary>The events to persist. The response is sent once they are durable.</summary>
    public List<IMessage> Events { get; } = [];

    /// <inheritdoc cref="PdDecision.StoreToProbe"/>
    public string? StoreToProbe { get; set; }

    /// <inheritdoc cref="PdDecision.Calls"/>
    public IReadOnlyList<MessageToStore> StoreCalls { get; set; } = [];

    /// <summary>
    /// The rest of a long handler. PD processes other commands first, and then calls it with the new time.
    /// </summary>
    public Action<TimeSpan>? Continuation { get; set; }

    public bool HasFailed => header.Error is not null;

    /// <inheritdoc cref="PdDecision.IsReport"/>
    protected bool IsReport => _reports > 0 && _reports == Events.Count;

    /// <summary>Adds an event that only records what a leader has reported.</summary>
    public void AddReport(IMessage @event)
    {
        Events.Add(@event);
        _reports++;
    }

    public void Fail(ErrorType type, string message) => header.Error = new Error { Type = type, Message = message };

    public void FailInvalid(string message) => Fail(ErrorType.InvalidValue, message);

    public void FailNoStore(ulong id) => Fail(ErrorType.EntryNotFound, $"there is no store {id}");

    public void FailNoRegion(ulong id) => Fail(ErrorType.RegionNotFound, $"region {id} not found");

    public void FailNoKeyspace(string name) => Fail(ErrorType.EntryNotFound, $"there is no keyspace named {name}");

    public void FailNoKeyspace(uint id) => Fail(ErrorType.EntryNotFound, $"there is no keyspace with id {id}");
}

/// <summary>A call with the response that its handler fills in.</summary>
internal sealed class PdCall<TResponse>(ResponseHeader header, TimeSpan now, long wall) : PdCall(header, now, wall)
    where TResponse : IPdResponse, new()
{
    public TResponse Response { get; } = new() { Header = header };

    public PdDecision ToDecision()
    {
        if (Continuation is not { } continuation)
            return new PdDecision(Response, Events)
            {
                StoreToProbe = StoreToProbe,
                Calls = StoreCalls,
                IsReport = IsReport,
            };
        Continuation = null;
        return PdDecision.Continue(later =>
        {
            continuation(later);
            return ToDecision();
        });
    }
}
