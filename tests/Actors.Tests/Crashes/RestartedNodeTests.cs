using System.Collections.Concurrent;
using Akka.Actor;
using Akka.Configuration;
using TiKvActors.Actors.Serialization;
using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Crashes;

/// <summary>
/// Tests that Akka.Remote connects nodes again after a restart. With <c>use-passive-connections</c>, after about one
/// restart in fifty, two nodes never received each other's messages again (docs/internals/adr/0008-akka-net.md).
/// </summary>
[Trait("Tier", "Full")]
public sealed class RestartedNodeTests
{
    private const int Restarts = 40;

    [Fact]
    public async Task Messages_flow_in_every_direction_after_each_restart()
    {
        var heard = new ConcurrentDictionary<(int From, int To), int>();
        var ports = TestCluster.FreePorts(3);
        var systems = ports.ToDictionary(port => port, port => Start(port, ports, heard));
        try
        {
            var random = new Random(1);
            for (var restart = 0; restart < Restarts; restart++)
            {
                var port = ports[random.Next(ports.Count)];
                await systems[port].Terminate();
                // The pause has a random length, so that the other nodes' attempts to connect meet the restart at
                // different moments.
                await Task.Delay(random.Next(600));
                systems[port] = Start(port, ports, heard);
                heard.Clear();
                await Eventually.TrueAsync(
                    () => heard.Count == ports.Count * (ports.Count - 1),
                    () =>
                        $"everybody hears everybody after restart {restart} of {port}; heard: "
                        + $"{string.Join(", ", heard.Keys)}"
                );
            }
        }
        finally
        {
            await Task.WhenAll(systems.Values.Select(s => s.Terminate()));
        }
    }

    private static ActorSystem Start(
        int port,
        IReadOnlyList<int> ports,
        ConcurrentDictionary<(int From, int To), int> heard
    )
    {
        var system = ActorSystem.Create(
            "tikv",
            ConfigurationFactory
                .ParseString(
                    $$"""
                    akka {
                      loglevel = OFF
                      stdout-loglevel = OFF
                      log-dead-letters = off
                      actor.provider = remote
                      remote {
                        retry-gate-closed-for = 500ms
                        dot-netty.tcp { hostname = "127.0.0.1", port = {{port}} }
                      }
                    }
                    """
                )
                .WithFallback(RemotingDefaults.Reference())
        );
        system.ActorOf(Props.Create(() => new Caller(port, ports, heard)), "caller");
        return system;
    }

    /// <summary>Sends its port to the other systems, twenty times per second.</summary>
    private sealed class Caller : ReceiveActor, IWithTimers
    {
        public Caller(int port, IReadOnlyList<int> ports, ConcurrentDictionary<(int From, int To), int> heard)
        {
            var others = ports
                .Where(p => p != port)
                .Select(p => Context.ActorSelection($"akka.tcp://tikv@127.0.0.1:{p}/user/caller"))
                .ToList();
            Receive<string>(_ => others.ForEach(o => o.Tell(port)));
            Receive<int>(from => heard[(from, port)] = 1);
        }

        public ITimerScheduler Timers { get; set; } = null!;

        protected override void PreStart() => Timers.StartPeriodicTimer("call", "call", TimeSpan.FromMilliseconds(50));
    }
}
