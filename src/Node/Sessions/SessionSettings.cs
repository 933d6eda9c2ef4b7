using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Sessions;

/// <summary>The settings under <c>tikv.txn</c>. See reference.conf for their effects.</summary>
internal sealed record SessionSettings
{
    public required int MaxSessions { get; init; }

    public required long MaxSessionBytes { get; init; }

    public required long MaxSessionsBytes { get; init; }

    public required int MaxResponseBytes { get; init; }

    public required TimeSpan OwnerLease { get; init; }

    public required TimeSpan IdleTimeout { get; init; }

    public required TimeSpan DrainTimeout { get; init; }

    public static Config Reference { get; } =
        ConfigurationFactory.FromResource("TiKvActors.Node.reference.conf", typeof(SessionSettings).Assembly);

    /// <exception cref="ConfigurationException">A value is out of range; the message names the setting.</exception>
    public static SessionSettings Read(Config system)
    {
        var txn = new SettingsSection(system.WithFallback(Reference), "tikv.txn");
        var allBytes = txn.Size("max-sessions-size", auto: ResourceBudget.From(system).SessionBytes);
        return new SessionSettings
        {
            MaxSessions = txn.Count("max-sessions"),
            MaxSessionBytes = Math.Min(txn.Size("max-session-size"), allBytes),
            MaxSessionsBytes = allBytes,
            MaxResponseBytes = TikvSettings.MaxActorResponseBytes(system),
            OwnerLease = txn.PositiveTime("owner-lease"),
            IdleTimeout = txn.PositiveTime("idle-timeout"),
            DrainTimeout = txn.TimeOrZero("drain-timeout"),
        };
    }
}
