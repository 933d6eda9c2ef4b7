using System.Collections.Concurrent;
using Akka.Actor;
using Akka.Actor.Dsl;
using Akka.Remote;
using TiKvActors.Actors.Workarounds;

namespace TiKvActors.Actors.Tests.Workarounds;

public sealed class QuarantineErrorsTests : IAsyncDisposable
{
    private readonly ExtendedActorSystem _own = Start();
    private readonly ExtendedActorSystem _other = Start();

    public async ValueTask DisposeAsync() => await Task.WhenAll(_own.Terminate(), _other.Terminate());

    [Fact]
    public async Task System_notices_that_it_has_quarantined_the_one_that_it_connects_to()
    {
        var errors = new ConcurrentQueue<AssociationErrorEvent>();
        var listener = _own.ActorOf(actor => actor.Receive<AssociationErrorEvent>((error, _) => errors.Enqueue(error)));
        _own.EventStream.Subscribe(listener, typeof(AssociationErrorEvent));
        var address = _other.Provider.DefaultAddress;
        ((IRemoteActorRefProvider)_own.Provider).Quarantine(address, AddressUidExtension.Uid(_other));

        await Eventually.TrueAsync(
            () =>
            {
                _own.ActorSelection($"{address}/user").Tell(new Identify(null));
                return errors.Any(QuarantineErrors.IsQuarantineOfOther);
            },
            () => $"no error names the quarantine: {string.Join(", ", errors)}"
        );
    }

    private static ExtendedActorSystem Start() =>
        (ExtendedActorSystem)
            ActorSystem.Create(
                "quarantine",
                "akka { loglevel = OFF, actor.provider = remote, remote.dot-netty.tcp { hostname = 127.0.0.1, "
                    + "port = 0 } }"
            );
}
