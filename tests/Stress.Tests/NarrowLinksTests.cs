using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using TiKvActors.Host.Playground;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Stress.Tests;

public class NarrowLinksTests
{
    [Fact]
    public async Task Heartbeat_waits_in_the_relay_behind_earlier_data()
    {
        var secondOfData = new byte[125_000];
        var links = new NarrowLinks();
        _ = links.LimitAsync(store: 1, megabits: 1, Timeout.InfiniteTimeSpan, CancellationToken.None);
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        await using var relay = new StoreTcpProxy(
            new SimulatedNetwork { Transmit = links.Transmit },
            store: 1,
            ((IPEndPoint)listener.LocalEndpoint).Port,
            _ => Task.FromResult<NetworkEndpoint?>(NetworkEndpoint.Store(2))
        );
        using var sender = new TcpClient("127.0.0.1", relay.Port);
        using var receiver = await listener.AcceptTcpClientAsync();
        var receiving = receiver.GetStream().ReadExactlyAsync(new byte[secondOfData.Length + 1]);

        var watch = Stopwatch.StartNew();
        await sender.GetStream().WriteAsync(secondOfData);
        await sender.GetStream().WriteAsync(new byte[1]);
        await receiving;
        Assert.True(watch.Elapsed > TimeSpan.FromSeconds(0.9));
    }
}
