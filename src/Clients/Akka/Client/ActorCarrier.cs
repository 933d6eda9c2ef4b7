using System.Net;
using Akka;
using Akka.Actor;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.ActorProtocol;
using TiKvActors.ActorProtocol.Calls;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client;

/// <summary>
/// Carries a client's calls in an actor system, which it chooses at the first connection. It moves to a system of its
/// own when the application's terminates, because Akka does that on SIGTERM, before the host has stopped its services.
/// </summary>
internal sealed class ActorCarrier : ICallCarrier
{
    private readonly TikvClientOptions _options;
    private readonly ActorSystem? _application;
    private readonly DnsEndPoint? _ownAddress;
    private readonly ActorConnector _connector;
    private readonly Lock _gate = new();
    private ActorSystem? _system;
    private OwnActorSystem? _own;
    private bool _isApplicationStopping;
    private bool _isDisposed;

    /// <inheritdoc cref="TikvActorMessages.UseActorMessages" path="/param"/>
    public ActorCarrier(TikvClientOptions options, ActorSystem? system, DnsEndPoint? ownAddress)
    {
        _options = options;
        _application = system;
        _ownAddress = ownAddress;
        _connector = new ActorConnector(GetSystem);
    }

    public string ConnectionAdvice => _connector.ConnectionAdvice;

    public HttpMessageHandler Connect(string address, TimeSpan timeout) => _connector.Connect(address, timeout);

    public ValueTask DisposeAsync()
    {
        lock (_gate)
        {
            _isDisposed = true;
            return _own?.DisposeAsync() ?? ValueTask.CompletedTask;
        }
    }

    /// <returns>The host at which other systems reach this one; null if none.</returns>
    private static string? HostOf(ActorSystem? system) =>
        ((ExtendedActorSystem?)system)?.Provider.DefaultAddress.Host is { } host and not ("0.0.0.0" or "[::]")
            ? host
            : null;

    private ActorSystem GetSystem()
    {
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_isDisposed, typeof(TikvClient));
            _system ??= ChooseSystem();
            var hasEnded = _isApplicationStopping || _system.WhenTerminated.IsCompleted;
            return _system = hasEnded ? StartOwnSystem(_system) : _system;
        }
    }

    private ActorSystem ChooseSystem()
    {
        var application = (ExtendedActorSystem?)(_application ?? _options.Services?.GetService<ActorSystem>());
        if (_ownAddress is not null || application is null || !CanReachNodes(application))
            return StartOwnSystem(application);

        if (application.Serialization.FindSerializerForType(typeof(CallFrame)) is not ProtocolSerializer)
            application.Settings.InjectTopLevelFallback(TikvActorProtocol.Config);
        CoordinatedShutdown
            .Get(application)
            .AddTask(CoordinatedShutdown.PhaseBeforeActorSystemTerminate, "tikv-client", LeaveApplication);
        return application;
    }

    private ActorSystem StartOwnSystem(ActorSystem? application) =>
        (
            _own ??= new OwnActorSystem(_options, _ownAddress?.Host ?? HostOf(application), _ownAddress?.Port ?? 0)
        ).System;

    /// <summary>
    /// Akka's own TLS won't do: it terminates a system if a node stops during a handshake. Nodes guard against that.
    /// </summary>
    private bool CanReachNodes(ExtendedActorSystem system)
    {
        if (ActorTls.Of(system.Settings) is not null)
            return true;
        return _options.Tls is null
            && system.Provider.DefaultAddress.Protocol == "akka.tcp"
            && HostOf(system) is not null
            && TikvActorProtocol.FindOtherSerializer(system) is null;
    }

    private Task<Done> LeaveApplication()
    {
        lock (_gate)
            _isApplicationStopping = true;
        _connector.CloseAll("the client's actor system is stopping");
        return Task.FromResult(Done.Instance);
    }
}
