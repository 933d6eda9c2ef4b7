using Google.Protobuf;

namespace TiKvActors.Placement.Requests;

/// <param name="Address">The host:port of the store.</param>
internal sealed record MessageToStore(string Address, IMessage Message);

/// <summary>The result of a command: the events to persist, and the response to send once they are durable.</summary>
internal readonly record struct PdDecision(IMessage Response, IReadOnlyList<IMessage> Events)
{
    /// <summary>The host:port of a store that PD has to ask for a liveness signal; null if none.</summary>
    public string? StoreToProbe { get; init; }

    /// <summary>
    /// Continues a long decision at the given time; null if the decision is complete. Until then it has no response,
    /// and PD can process other commands.
    /// </summary>
    public Func<TimeSpan, PdDecision>? Continuation { get; init; }

    /// <summary>The messages that PD sends to stores once the events are durable.</summary>
    public IReadOnlyList<MessageToStore> Calls { get; init; } = [];

    /// <summary>
    /// Whether the events only record what leaders have reported. PD may apply them and respond before they are
    /// durable: they are true anyway, and leaders report again to a new incarnation.
    /// </summary>
    public bool IsReport { get; init; }

    public static PdDecision Reply(IMessage response) => new(response, []);

    public static PdDecision Continue(Func<TimeSpan, PdDecision> continuation) =>
        new(null!, []) { Continuation = continuation };
}
