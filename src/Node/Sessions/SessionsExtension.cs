using Akka;
using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Node.Sharding;

namespace TiKvActors.Node.Sessions;

/// <summary>
/// Provides transactions for actors that send plain messages to <c>/user/tikv/txn</c> (docs/concepts/transactions.md).
/// <see cref="Lifecycle.TikvNode"/> starts it. Needs a cluster and its meta group.
/// </summary>
internal sealed class SessionsExtension : IExtension
{
    /// <summary>The entity type of the sessions, for <see cref="ShardingExtension.MoveToLeadersAsync"/>.</summary>
    public const string TypeName = "tikv-txn";

    private const string ActorName = "txn";

    private readonly SessionHost _host;
    private readonly TikvExtension _tikv;
    private volatile IActorRef? _region;

    private SessionsExtension(ExtendedActorSystem system)
    {
        _tikv = Tikv.Get(system);
        _host = new SessionHost(system, SessionSettings.Read(system.Settings.Config));
        // Wait for the open sessions in the first phase of the shutdown, while the node still works normally.
        CoordinatedShutdown
            .Get(system)
            .AddTask(CoordinatedShutdown.PhaseBeforeServiceUnbind, "tikv-sessions", DrainAsync);
        Started = StartAsync(system);
    }

    /// <inheritdoc cref="SessionHost.CreateClient"/>
    public Func<TikvClient>? CreateClient
    {
        get => _host.CreateClient;
        set => _host.CreateClient = value;
    }

    /// <summary>Completes when the endpoint <c>/user/tikv/txn</c> has been started.</summary>
    public Task Started { get; }

    /// <summary>Returns the extension of an actor system. The first call starts it.</summary>
    public static SessionsExtension Get(ActorSystem system) => system.WithExtension<SessionsExtension, Provider>();

    private async Task StartAsync(ActorSystem system)
    {
        try
        {
            _region = await ShardingExtension
                .Get(system)
                .StartAsync(
                    TypeName,
                    name => TxnSessionActor.Props(_host, name),
                    new SessionIds.Extractor(),
                    TxnSessionActor.Stop.Instance,
                    // Sessions have their own timeouts.
                    settings => settings.WithPassivateIdleAfter(TimeSpan.Zero)
                )
                .ConfigureAwait(false);
            _tikv.AddActor(SessionRouter.Props(_host, _region), ActorName);
        }
        catch (Exception e)
        {
            Logging.GetLogger(system, typeof(SessionsExtension)).SessionsNotStarted(e);
            throw;
        }
    }

    private async Task<Done> DrainAsync()
    {
        if (!_tikv.TransfersLeaders)
        {
            // The whole cluster stops, so no other node can take over the shards or acknowledge their handoff.
            _region?.Tell(PoisonPill.Instance, ActorRefs.NoSender);
            return Done.Instance;
        }

        await _host.DrainAsync().ConfigureAwait(false);
        await _host.CloseAsync().ConfigureAwait(false);
        return Done.Instance;
    }

    public sealed class Provider : ExtensionIdProvider<SessionsExtension>
    {
        public override SessionsExtension CreateExtension(ExtendedActorSystem system) => new(system);
    }
}
