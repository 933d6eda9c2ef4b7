using System.Net;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Workarounds;

[Trait("Tier", "Full")]
public sealed class LateConnectionCloserTests
{
    private const int Shutdowns = 40;
    private const int MaxConnections = 300;

    [Fact]
    public async Task System_closes_the_connections_that_arrive_while_it_terminates()
    {
        for (var shutdown = 0; shutdown < Shutdowns; shutdown++)
        {
            var port = TestCluster.FreePorts(1)[0];
            var system = Start(port);
            var sockets = new List<Socket>();
            try
            {
                var terminated = system.Terminate();
                await ConnectUntilRefusedAsync(port, sockets);
                await terminated;
                // The garbage collector would close a forgotten socket in the end, so the test doesn't wait long.
                var open = sockets.Count(socket => !socket.Poll(TimeSpan.FromSeconds(5), SelectMode.SelectRead));
                Assert.True(open == 0, $"{open} of {sockets.Count} connections are open after shutdown {shutdown}");
            }
            finally
            {
                sockets.ForEach(socket => socket.Dispose());
            }
        }
    }

    private static async Task ConnectUntilRefusedAsync(int port, List<Socket> sockets)
    {
        while (sockets.Count < MaxConnections)
        {
            var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            try
            {
                await socket.ConnectAsync(IPAddress.Loopback, port);
                // Only a sender learns that the kernel has dropped its connection from the listener's queue.
                await socket.SendAsync(new byte[1]);
                sockets.Add(socket);
            }
            catch (SocketException)
            {
                socket.Dispose();
                return;
            }
        }
    }

    private static ActorSystem Start(int port) =>
        ActorSystem.Create(
            "late",
            ConfigurationFactory
                .ParseString(
                    $$"""
                    akka { loglevel = OFF, stdout-loglevel = OFF, actor.provider = remote }
                    akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = {{port}} }
                    """
                )
                .WithFallback(TikvSettings.Reference())
        );
}
