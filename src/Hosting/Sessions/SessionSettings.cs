using Akka.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Hosting.Sessions;

/// <summary>The settings under <c>tikv.txn</c>. See reference.conf for their effects.</summary>
internal sealed record SessionSettings
{
    public required int MaxSessions { get; init; }

    public required long MaxSessionBytes { get; init; }

    public required long MaxSessionsBytes { get; init; }

    public required int MaxWaiting { get; init; }

    public required int MaxResponseBytes { get; init; }

    public required TimeSpan OwnerLease { get; init; }

    public required TimeSpan IdleTimeout { get; init; }

    public required TimeSpan DrainTimeout { get; init; }

    public required int MaxQuestions { get; init; }

    public static Config Reference { get; } =
        ConfigurationFactory.FromResource("TiKvActors.Hosting.reference.conf", typeof(SessionSettings).Assembly);

    /// <exception cref="ArgumentException">A value is out of range; the message names the setting.</exception>
    public static SessionSettings Read(Config system)
    {
        var txn = system.WithFallback(Reference).GetConfig("tikv.txn");
        return new SessionSettings
        {
            MaxSessions = (int)Positive("max-sessions", txn.ReadInt("max-sessions")),
            MaxSessionBytes = Positive("max-session-size", txn.ReadByteSize("max-session-size")),
            MaxSessionsBytes = txn.IsAuto("max-sessions-size")
                ? ResourceBudget.From(system).SessionBytes
                : Positive("max-sessions-size", txn.ReadByteSize("max-sessions-size")),
            MaxWaiting = (int)Positive("max-waiting", txn.ReadInt("max-waiting")),
            MaxResponseBytes = (int)Positive("max-response-size", txn.ReadByteSize("max-response-size")),
            OwnerLease = Time("owner-lease", zero: false),
            IdleTimeout = Time("idle-timeout", zero: false),
            DrainTimeout = Time("drain-timeout", zero: true),
            MaxQuestions = (int)Positive("max-questions", txn.ReadInt("max-questions")),
        };

        TimeSpan Time(string key, bool zero)
        {
            var time = txn.ReadTimeSpan(key);
            return (time > TimeSpan.Zero || zero && time == TimeSpan.Zero)
                ? time
                : throw new ArgumentException(
                    $"tikv.txn.{key} = {txn.GetString(key)} is not allowed, it must be positive{(zero ? " or 0" : "")}"
                );
        }

        long Positive(string key, long? value) =>
            value > 0
                ? value.Value
                : throw new ArgumentException(
                    $"tikv.txn.{key} = {txn.GetString(key)} is not allowed, it must be positive"
                );
    }
}
