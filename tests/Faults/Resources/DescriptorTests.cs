using System.Net;
using System.Net.Sockets;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Faults.Resources;

/// <summary>Tests a server whose file descriptors run short.</summary>
[Trait("Tier", "Full")]
public sealed class DescriptorTests(ITestOutputHelper print)
{
    /// <summary>With these, a few writes make both engines open new files.</summary>
    private const string SmallBuffers =
        "--set tikv.storage.data.write-buffer-size=256KiB --set tikv.internal.storage.raft.write-buffer-size=256KiB";

    private const string LowLimit = "prlimit --nofile=1024";

    private static readonly byte[] _value = new byte[100_000];

    [Fact, NeedsProgram("prlimit")]
    public async Task Idle_connections_on_any_port_leave_the_engines_their_descriptors()
    {
        await using var server = new ServerCluster(1, print) { Settings = "--api v1", HasManagement = true };
        await server.Launch(0, SmallBuffers, within: LowLimit).ReadyAsync();
        await using var client = await server.ConnectAsync();
        await WriteAsync(client);
        foreach (
            var port in new[]
            {
                Ports.Store + server.PortOffset,
                Ports.Pd + server.PortOffset,
                Ports.Status + server.PortOffset,
                Ports.Management + server.PortOffset,
                Ports.Node + server.PortOffset,
            }
        )
        {
            using (await Flood.OpenAsync(port))
                await WriteAsync(client);
            await Eventually.TrueAsync(
                async () =>
                    await server.GetAsync("/ready") is (HttpStatusCode.OK, var text) && !text.Contains("descriptors"),
                $"the node is ready after the connections to port {port} are closed"
            );
        }

        using (await Flood.OpenAsync(Ports.Store + server.PortOffset))
        {
            // Administrators are still served, and a new client takes the place of connections that never made a
            // request.
            Assert.Equal(HttpStatusCode.OK, (await server.GetAsync("/ready")).Status);
            await using var late = await server.ConnectAsync();
            // The store may refuse each of its connections once, which leaves the outcome of a put unknown.
            for (var i = 0; i < 30; i++)
                await late.Raw.PutUntilAcknowledgedAsync(Encoding.UTF8.GetBytes($"key{i}"), _value);
        }

        await server[0].PrintsAsync("TKA175");
        Assert.DoesNotContain("TKA103", server[0].Output);
        Assert.Equal(0, await server[0].TerminateAsync());
    }

    /// <summary>Lowering the limit has the effect of an application that opens too many files itself.</summary>
    [Fact, NeedsProgram("prlimit")]
    public async Task Node_without_descriptors_is_not_ready_says_why_and_recovers_or_ends()
    {
        await using var server = new ServerCluster(1, print) { Settings = "--api v1", HasManagement = true };
        await server.Launch(0, SmallBuffers, within: LowLimit).ReadyAsync();
        await using (
            var client = await server.ConnectAsync(new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(3) })
        )
        {
            await client.Raw.PutAsync("kept"u8.ToArray(), _value);
            Assert.Equal(HttpStatusCode.OK, (await server.GetAsync("/ready")).Status);
            await SetLimitAsync(server[0], 3);
            await Assert.ThrowsAnyAsync<TikvException>(() => WriteAsync(client));
        }

        Assert.NotEqual(HttpStatusCode.OK, (await server.GetAsync("/ready")).Status);
        await SetLimitAsync(server[0], 1024);
        await Eventually.TrueAsync(
            async () => server[0].HasExited || (await server.GetAsync("/ready")).Status == HttpStatusCode.OK,
            "the node recovers or ends"
        );
        Assert.Matches("(?i)too many open files|ran out of file descriptors", server[0].Output);
        Assert.DoesNotContain("is in use", server[0].Output);
        if (server[0].HasExited)
        {
            Assert.NotEqual(0, await server[0].ExitAsync());
            await server.StartAsync(0);
        }

        await using var later = await server.ConnectAsync();
        Assert.Equal(_value, await later.Raw.GetAsync("kept"u8.ToArray()));
        await WriteAsync(later);
    }

    [Fact, NeedsProgram("prlimit")]
    public async Task Node_refuses_to_start_with_a_limit_that_is_too_low()
    {
        await using var server = new ServerCluster(1, print) { Settings = "--api v1", HasManagement = true };
        await Assert.ThrowsAsync<InvalidOperationException>(
            server.Launch(0, within: "prlimit --nofile=512").ReadyAsync
        );
        Assert.Contains("may open only 512 files, but a node needs 1024", server[0].Output);
    }

    private static async Task WriteAsync(TikvClient client)
    {
        for (var i = 0; i < 30; i++)
            await client.Raw.PutAsync(Encoding.UTF8.GetBytes($"key{i}"), _value);
    }

    /// <summary>Changes the soft limit of a process. Does nothing if the process has exited.</summary>
    private static Task SetLimitAsync(TkvProcess process, int limit) =>
        Programs.TryAsync("prlimit", $"--pid={process.Id}", $"--nofile={limit}:");

    /// <summary>More idle connections than the server has descriptors.</summary>
    private sealed class Flood : IDisposable
    {
        private readonly List<Socket> _sockets = [];

        public static async Task<Flood> OpenAsync(int port)
        {
            var flood = new Flood();
            for (var i = 0; i < 1100; i++)
            {
                flood._sockets.Add(new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp));
                try
                {
                    await flood._sockets[^1].ConnectAsync(IPAddress.Loopback, port);
                }
                catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionReset)
                {
                    // The server has refused the connection before the call returned.
                }
            }

            return flood;
        }

        public void Dispose() => _sockets.ForEach(socket => socket.Dispose());
    }
}
