using Akka;
using Akka.Actor;
using Akka.Event;
using Akka.Remote;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Nodes;

public sealed class NodeConnectionsTests : IAsyncDisposable
{
    private static readonly Address _here = Address.Parse("akka.tcp://tikv@127.0.0.1:1");
    private static readonly Address _there = Address.Parse("akka.tcp://tikv@127.0.0.1:2");

    private readonly ActorSystem _system = ActorSystem.Create(
        "connections",
        "akka { stdout-loglevel = OFF, loggers = [], remote.retry-gate-closed-for = 1h }"
    );
    private readonly NodeLog _log = new();

    public NodeConnectionsTests() => _log.Follow(_system);

    public async ValueTask DisposeAsync() => await _system.Terminate();

    [Fact]
    public async Task Unreachable_node_is_logged_once_until_it_is_reached_again()
    {
        await IsSubscribedAsync();
        Fail(_there, "Connection refused", times: 4);
        Fail(Address.Parse("akka.tcp://tikv@127.0.0.1:3"), "No route to host");
        // The node at port 4 refuses only one attempt, as a node does that is still starting. A single failure is not
        // logged.
        Fail(Address.Parse("akka.tcp://tikv@127.0.0.1:4"), "Connection refused", times: 1);
        // An error of an inbound connection is not logged: the other node opened it.
        for (var i = 0; i < 2; i++)
            Publish(
                new AssociationErrorEvent(
                    new InvalidOperationException("reset"),
                    _here,
                    _here,
                    inbound: true,
                    LogLevel.WarningLevel
                )
            );
        Publish(new AssociatedEvent(_here, _there, inbound: false));
        Fail(_there, "Connection reset");
        await IsSubscribedAsync();
        await Eventually.TrueAsync(() => _log.Lines.Count == 3, () => string.Join('\n', _log.Lines));
        Assert.Equal(
            [
                "TKA306 Cannot connect to 127.0.0.1:2: Connection refused",
                "TKA306 Cannot connect to 127.0.0.1:3: No route to host",
                "TKA306 Cannot connect to 127.0.0.1:2: Connection reset",
            ],
            _log.Lines.Select(line => line[..line.IndexOf(" [", StringComparison.Ordinal)])
        );
    }

    [Fact]
    public async Task Node_that_shuts_down_does_not_log_unreachable_nodes()
    {
        await IsSubscribedAsync();
        var shutdown = CoordinatedShutdown.Get(_system);
        var hold = new TaskCompletionSource<Done>();
        shutdown.AddTask(CoordinatedShutdown.PhaseBeforeServiceUnbind, "hold", () => hold.Task);
        var end = shutdown.Run(CoordinatedShutdown.ActorSystemTerminateReason.Instance);
        Fail(_there, "Connection refused");
        await IsSubscribedAsync();
        _system.Log.Warning("later");
        await Eventually.TrueAsync(() => _log.Lines.Count > 0, "the later warning is there");
        Assert.StartsWith("later", _log.Lines[0], StringComparison.Ordinal);
        hold.SetResult(Done.Instance);
        await end;
    }

    [Fact]
    public async Task Lost_connection_cancels_the_waits_for_its_node()
    {
        await IsSubscribedAsync();
        var connections = NodeConnections.Get(_system);
        foreach (
            var end in new RemotingLifecycleEvent[]
            {
                new DisassociatedEvent(_here, _there, inbound: true),
                Error(_there, "refused"),
            }
        )
        {
            var loss = connections.LossOf("127.0.0.1:2")!.Value;
            var other = connections.LossOf("127.0.0.1:3")!.Value;
            Assert.False(loss.IsCancellationRequested);
            Publish(end);
            await Eventually.TrueAsync(() => loss.IsCancellationRequested, "the loss is told");
            Assert.False(other.IsCancellationRequested);
            // A message that is sent now would be dropped silently.
            Assert.Null(connections.LossOf("127.0.0.1:2"));
            Publish(new AssociatedEvent(_here, _there, inbound: true));
            await IsSubscribedAsync();
        }
    }

    private static AssociationErrorEvent Error(Address to, string reason) =>
        new(new InvalidOperationException(reason), _here, to, inbound: false, LogLevel.WarningLevel);

    private void Fail(Address to, string reason, int times = 2)
    {
        for (var i = 0; i < times; i++)
            Publish(Error(to, reason));
    }

    private void Publish(RemotingLifecycleEvent e) => _system.EventStream.Publish(e);

    /// <summary>Waits until the subscriber has started and has handled all earlier events.</summary>
    private async Task IsSubscribedAsync()
    {
        NodeConnections.Get(_system);
        await _system
            .ActorSelection("/system/tikv-connections")
            .Ask<ActorIdentity>(new Identify(null), TimeSpan.FromSeconds(20));
    }
}
